// The text of a YAML file, and the problems that were found in it.

import { countUpTo } from "tidegate/internal/platform";
import type { FileProblem, Position } from "./file-problem.ts";

export class YamlSource {
  readonly text: string;
  readonly problems: FileProblem[] = [];
  readonly #name: string;
  /** Only a file with problems needs them, so they are found on demand. */
  #lineStarts: number[] | undefined;

  constructor(name: string, text: string) {
    this.#name = name;
    this.text = text;
  }

  report(offset: number, message: string): void {
    this.problems.push({ message, position: this.positionAt(offset) });
  }

  positionAt(offset: number): Position {
    this.#lineStarts ??= [0, ...Array.from(this.text.matchAll(/\n/g), ({ index }) => index + 1)];
    const line = countUpTo(this.#lineStarts, Math.max(offset, 0));
    return { file: this.#name, line, column: offset - this.#lineStarts[line - 1]! + 1 };
  }
}
