// The single settings of a schema, and their environment variables. A section that is reloaded has none.

import { type Entries, notesOf, type Path, type Schema } from "tidegate-schema";

/** A path, or its keys joined by dots: "peers.tls.cert". */
export type SettingPath = string | Path;

/** A value that a variable can override, and that needs a restart. */
export interface Setting {
  /** Such as "tls.clientCa". */
  readonly name: string;
  /** Such as TIDEGATE_TLS_CLIENT_CA, unless the notes of the setting name another. */
  readonly variable: string;
  readonly schema: Schema;
}

/** Returns the single settings of a section, in their order. */
export function listSettings(section: Schema, prefix = ""): Setting[] {
  return Object.entries(entriesOf(section)).flatMap(([key, schema]) => {
    const name = prefix + key;
    const usual = `TIDEGATE_${name.replace(/\.|(?=[A-Z])/g, "_").toUpperCase()}`;
    const { reloads, variable = usual } = notesOf(schema);
    if (reloads) return [];
    const inner = listSettings(schema, `${name}.`);
    return inner.length > 0 ? inner : { name, variable, schema };
  });
}

/** Returns the entries of a section; none for the schema of any other value. */
export function entriesOf(schema: Schema): Entries {
  const { wrapped, entries } = schema as { wrapped?: Schema; entries?: Entries };
  return wrapped ? entriesOf(wrapped) : (entries ?? {});
}

export function keysOf(path: SettingPath): Path {
  return typeof path === "string" ? path.split(".") : path;
}

/** Returns the value at a path; undefined if there is none. */
export function valueAt(data: unknown, path: SettingPath): unknown {
  return keysOf(path).reduce((inner, key) => (inner as Record<string, unknown>)?.[key], data);
}
