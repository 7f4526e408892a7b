// The format of the lines in which a node saves its counts:
//
//   <sequence number> <mark> <gossip message in base64>          for example: 17 next VEcFAg…
//
// The sequence numbers show whether a line is missing. A snapshot, which has all keys, is a run of lines from the mark
// "first" to the mark "last". Each message has a page: the exact states of some keys.

import { MalformedMessage } from "../wire/bytes.ts";
import type { Message } from "../wire/message.ts";
import { readMessage } from "../wire/read-message.ts";
import type { StatePage } from "../wire/state-page.ts";

export type LineMark = "first" | "next" | "last";

export type SavedMessage = Message & { readonly page: StatePage };

export function writeLine(sequence: number, mark: LineMark, message: Uint8Array): string {
  return `${sequence} ${mark} ${Buffer.from(message).toString("base64")}`;
}

/** @throws MalformedMessage if the line is invalid. */
export function readLine(line: string, options: { skipsStates: boolean }): SavedMessage {
  const [, , base64 = ""] = line.split(" ", 3);
  const { page, ...message } = readMessage(Buffer.from(base64, "base64"), options);
  if (page === undefined) throw new MalformedMessage("ends too early");
  return { ...message, page };
}

/** Returns the index at which the last complete snapshot begins, and whether no line is missing from there on. */
export function findLastSnapshot(lines: readonly string[]): { from: number; isWhole: boolean } {
  let from = 0;
  let isWhole = false;
  let openSnapshotAt: number | undefined;
  let expectedSequence = 0;

  for (const [index, line] of lines.entries()) {
    const [sequence, mark] = line.split(" ", 2);
    // Each start of the node counts from 0 again.
    const followsMissingLine = Number(sequence) !== expectedSequence && sequence !== "0";
    if (followsMissingLine) {
      openSnapshotAt = undefined;
      isWhole = false;
    }
    expectedSequence = Number(sequence) + 1;

    if (mark === "first") {
      openSnapshotAt = index;
    } else if (mark === "last" && openSnapshotAt !== undefined) {
      from = openSnapshotAt;
      isWhole = true;
    }
  }
  return { from, isWhole };
}
