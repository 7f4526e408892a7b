// The text of a YAML file, and the problems that were found in it.

import { countUpTo } from "tidegate/internal/platform";
import type { FileProblem, Position } from "./file-problem.ts";

/** Replaces the text from `start` to `end`, within one line. */
export interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

export class YamlSource {
  readonly problems: FileProblem[] = [];
  readonly warnings: FileProblem[] = [];
  readonly #name: string;
  #text: string;
  /** Only a file with problems needs them, so they are found on demand. */
  #lineStarts: number[] | undefined;
  /** By the line: the characters that edit() has added, and that a position must not count. */
  readonly #added = new Map<number, number>();

  constructor(name: string, text: string) {
    this.#name = name;
    this.#text = text;
  }

  get text(): string {
    return this.#text;
  }

  report(offset: number, message: string): void {
    this.problems.push({ message, position: this.positionAt(offset) });
  }

  warn(offset: number, message: string): void {
    this.warnings.push({ message, position: this.positionAt(offset) });
  }

  positionAt(offset: number): Position {
    const { line, start } = this.#findLine(offset);
    const column = offset - start + 1 - (this.#added.get(line) ?? 0);
    return { file: this.#name, line, column: Math.max(1, column) };
  }

  /** All later offsets move. The edits must be in the order of the text. */
  edit(edits: readonly Edit[]): void {
    let edited = "";
    let copiedUpTo = 0;
    for (const { start, end, text } of edits) {
      const { line } = this.#findLine(start);
      this.#added.set(line, (this.#added.get(line) ?? 0) + text.length - (end - start));
      edited += this.#text.slice(copiedUpTo, start) + text;
      copiedUpTo = end;
    }
    this.#text = edited + this.#text.slice(copiedUpTo);
    this.#lineStarts = undefined;
  }

  truncate(length: number): void {
    this.#text = this.#text.slice(0, length);
    this.#lineStarts = undefined;
  }

  #findLine(offset: number): { line: number; start: number } {
    this.#lineStarts ??= [
      0,
      ...Array.from(this.#text.matchAll(/\n|\r(?!\n)/g), ({ index }) => index + 1),
    ];
    const line = countUpTo(this.#lineStarts, Math.max(offset, 0));
    return { line, start: this.#lineStarts[line - 1]! };
  }
}
