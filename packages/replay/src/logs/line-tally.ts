// Counts the lines of a log, and remembers why some were skipped.

import type { SkippedLine } from "./line-fields.ts";
import { RejectedLog } from "./log-sample.ts";

/** With a larger share of unreadable requests, the replayed traffic would differ too much from the real one. */
const MAX_UNREADABLE = 0.01;

export interface LineCounts {
  readonly lines: number;
  /** Number of skipped lines, and the problem of the first one. An unreadable request goes before other lines. */
  readonly skipped: number;
  readonly firstSkipped: string | undefined;
}

export interface LinePosition {
  /** Only if the log has several files. */
  readonly file: string | undefined;
  readonly number: number;
}

export class LineTally {
  #lines = 0;
  #skipped = 0;
  /** The skipped lines that are requests. */
  #unreadable = 0;
  #firstSkipped: string | undefined;

  addRead(): void {
    this.#lines += 1;
  }

  addSkipped({ file, number }: LinePosition, { problem, isRequest }: SkippedLine): void {
    // The first unreadable request replaces a harmless line as the example.
    const isFirst = isRequest ? this.#unreadable === 0 : this.#skipped === 0;
    if (isFirst) this.#firstSkipped = `line ${number}${file ? ` of ${file}` : ""} ${problem}`;

    this.#lines += 1;
    this.#skipped += 1;
    if (isRequest) this.#unreadable += 1;
  }

  /** @throws RejectedLog if the log has no requests, or too many unreadable ones. */
  validate(readRequests: number): void {
    const firstSkipped = this.#firstSkipped;
    const total = readRequests + this.#unreadable;
    if (total === 0) {
      throw new RejectedLog(`has no requests${firstSkipped ? `; ${firstSkipped}` : ""}`);
    }
    if (this.#unreadable > MAX_UNREADABLE * total) {
      throw new RejectedLog(
        `has ${this.#unreadable} of ${this.#lines} lines that cannot be read, more than 1 %; ${firstSkipped}`,
      );
    }
  }

  report(): LineCounts {
    return { lines: this.#lines, skipped: this.#skipped, firstSkipped: this.#firstSkipped };
  }
}
