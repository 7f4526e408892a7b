// The check that no two settings name the same port.

import { notesOf } from "tidegate-schema";
import type { Feature } from "./loading.ts";
import { type Setting, valueAt } from "./settings.ts";

export function requireDistinctPorts(settings: readonly Setting[]): Feature<object> {
  return {
    check(configuration, loading) {
      const settingByPort = new Map<unknown, string>();
      for (const { name, schema } of settings) {
        // Port 0 is any free one, so it never clashes.
        const port = valueAt(configuration, name);
        if (!notesOf(schema).isPort || !port || loading.isWrong(name)) continue;

        const other = settingByPort.get(port);
        if (other === undefined) {
          settingByPort.set(port, name);
        } else {
          const problem = { wrong: `must differ from ${other}`, got: `${port} for both` };
          // A default has no line that the message could point to.
          loading.report(name, problem, loading.isSet(name) ? name : other);
        }
      }
    },
  };
}
