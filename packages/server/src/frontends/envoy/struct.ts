// Converts between plain data and google.protobuf.Struct, in the form that protobufjs gives it.

export function toStruct(map: object): object {
  const entries = Object.entries(map).filter(([, value]) => value !== undefined);
  return { fields: Object.fromEntries(entries.map(([key, value]) => [key, toValue(value)])) };
}

function toValue(value: unknown): object {
  if (value === null) return { nullValue: 0 };
  if (Array.isArray(value)) return { listValue: { values: value.map(toValue) } };
  if (typeof value === "object") return { structValue: toStruct(value) };
  return { [typeof value === "boolean" ? "boolValue" : `${typeof value}Value`]: value };
}

export interface Struct {
  readonly fields?: Record<string, Value>;
}

interface Value {
  readonly structValue?: Struct;
  readonly listValue?: { readonly values?: Value[] };
}

export function fromStruct({ fields = {} }: Struct): object {
  return Object.fromEntries(Object.entries(fields).map(([key, field]) => [key, fromValue(field)]));
}

function fromValue(value: Value): unknown {
  if (value.listValue) return (value.listValue.values ?? []).map(fromValue);
  if (value.structValue) return fromStruct(value.structValue);
  return "nullValue" in value ? null : Object.values(value)[0];
}
