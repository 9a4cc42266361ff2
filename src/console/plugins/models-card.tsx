import type { JSX } from 'preact';
import * as calls from '../../client/management/calls.ts';
import type { ModelListJson } from '../../plugins/models/model-json.ts';
import { Code } from '../code/code-block.tsx';
import { Failure } from '../parts/states.tsx';
import { Table } from '../parts/table.tsx';
import { bytes, visible } from '../parts/text.ts';
import { usePolledCall } from '../state/poll.ts';

const LIST_MODELS: calls.Call<ModelListJson> = { method: 'GET', path: `${calls.listPlugins.path}/models/v2/models` };
/** The list reads every version of every model, and these change seldom. */
const EVERY_MS = 10_000;
const COLUMNS = { Model: 'text', Version: 'text', Size: 'number', Inputs: 'text', Outputs: 'text' } as const;

export function ModelsCard(): JSX.Element {
  const { value: list, error } = usePolledCall(LIST_MODELS, EVERY_MS);
  return (
    <section class="card plugin" aria-labelledby="models-title">
      <h2 id="models-title">Models</h2>
      {error !== null && <Failure error={error} isSmall />}
      {list?.items.length === 0 && (
        <div class="card-body">
          <Code text="cairn model push NAME model.onnx" />
          <p>There are no models yet. This command stores an ONNX file as the first version of a model.</p>
        </div>
      )}
      {list !== null && list.items.length > 0 && (
        <Table columns={COLUMNS} isShort aria-label="Versions of models">
          {list.items.flatMap(({ name, current, versions }) =>
            versions.toReversed().map(({ version, bytes: size, inputs, outputs }) => (
              <tr key={`${name}/${version}`}>
                <th scope="row">{visible(name)}</th>
                <td>
                  {version} {version === current && <span class="label good">current</span>}
                </td>
                <td class="number">{bytes(size)}</td>
                <td>{namesOf(inputs)}</td>
                <td>{namesOf(outputs)}</td>
              </tr>
            )),
          )}
        </Table>
      )}
    </section>
  );
}

function namesOf(tensors: readonly { readonly name: string }[]): string {
  return visible(tensors.map(({ name }) => name).join(', '));
}
