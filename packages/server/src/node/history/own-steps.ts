// Where a node without Redis keeps its history: in its database, or else in its memory. A step is the traffic of one
// interval. Only this node writes here, so a swap never fails.

import type { StepStore } from "tidegate-control";
import type { Database, Statement } from "../database/database.ts";

type IsExpired = (name: string) => boolean;

export async function removeExpired(database: Database, isExpired: IsExpired): Promise<void> {
  const rows = await database.read<{ name: string }>("SELECT name FROM history");
  const expired = rows.filter(({ name }) => isExpired(name));
  await database.write(
    ...expired.map(({ name }): Statement => ["DELETE FROM history WHERE name = ?", name]),
  );
}

export function stepsInMemory(isExpired: IsExpired): StepStore {
  const packed = new Map<string, string>();
  return {
    get: async (names) => names.map((name) => packed.get(name) ?? null),
    async swap(name, { before, after }) {
      if (before === null) for (const old of packed.keys()) if (isExpired(old)) packed.delete(old);
      packed.set(name, after);
      return true;
    },
  };
}

export function stepsInDatabase(database: Database, isExpired: IsExpired): StepStore {
  const read = (name: string) =>
    database.read<{ step: string }>("SELECT step FROM history WHERE name = ?", name);
  return {
    get: (names) => Promise.all(names.map(async (name) => (await read(name))[0]?.step ?? null)),
    async swap(name, { before, after }) {
      // With each new step of ten minutes.
      if (before === null && name.startsWith("10-")) await removeExpired(database, isExpired);
      await database.write(["REPLACE INTO history VALUES (?, ?)", name, after]);
      return true;
    },
  };
}
