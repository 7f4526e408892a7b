// Warns of the settings in the rules of envoyproxy/ratelimit that the service ignores.

import { formatProblem, type Path } from "tidegate-schema";
import type { YamlFile } from "tidegate-schema/yaml";
import type { RatelimitRule } from "./ratelimit-schema.ts";

/** Settings for metrics and metadata. They change no decision, and only `tidegate ratelimit` uses them. */
const EXTRAS = ["detailed_metric", "value_to_metric", "metadata"] as const;

export class ExtrasWarnings {
  /** Only the first use of a setting gets a warning. */
  readonly #bySetting = new Map<string, string>();

  list(): string[] {
    return [...this.#bySetting.values()];
  }

  /** Searches a tree of rules. Rules from xDS have no file, and so their warnings have no position. */
  add(rules: readonly RatelimitRule[], file: YamlFile | undefined, parentPath: Path = []): void {
    for (const [index, rule] of rules.entries()) {
      const path = [...parentPath, "descriptors", index];
      for (const setting of EXTRAS) {
        if (!rule[setting] || this.#bySetting.has(setting)) continue;

        const position = file?.findPosition([...path, setting], true);
        const message = `${setting} has no effect: only \`tidegate ratelimit\` uses it`;
        this.#bySetting.set(setting, formatProblem({ message, position }));
      }
      this.add(rule.descriptors, file, path);
    }
  }
}
