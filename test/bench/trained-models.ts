// Prints the models of the rows `infer` and `predict` as JSON, with the rows that they were trained on.
import type { TrainedModels } from '../../bench/server/plugins/models.ts';
import { samples, trainBoostedTrees, trainLogisticRegression } from '../plugins/models/trainers.ts';

const training = samples(1000, 1);
const models: TrainedModels = {
  rows: training.rows,
  regression: Buffer.from(trainLogisticRegression(training).onnx).toString('base64'),
  trees: Buffer.from(trainBoostedTrees(training).onnx).toString('base64'),
};
process.stdout.write(JSON.stringify(models));
