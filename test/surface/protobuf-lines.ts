import protobuf from 'protobufjs';

/** The fields and enumerations of a .proto file, with their numbers and types. */
export function protobufLines(text: string): string[] {
  return [...linesOf(protobuf.parse(text, { keepCase: true }).root)];
}

function* linesOf(part: protobuf.ReflectionObject): Generator<string> {
  const name = `protobuf ${part.fullName.slice(1)}`;
  if (part instanceof protobuf.Enum) {
    for (const [value, number] of Object.entries(part.values)) yield `${name}.${value} = ${number}`;
  }
  if (part instanceof protobuf.Type) {
    yield name;
    for (const field of part.fieldsArray) yield `${name}.${field.name} = ${field.id} ${typeOf(field)}`;
  }
  if (part instanceof protobuf.Namespace) for (const nested of part.nestedArray) yield* linesOf(nested);
}

function typeOf(field: protobuf.Field): string {
  if (field instanceof protobuf.MapField) return `map<${field.keyType}, ${field.type}>`;
  return field.repeated ? `repeated ${field.type}` : field.type;
}
