// A value has the id of each permit, and an id may have 128 characters of any kind. If long ids were stored as they
// are, a concurrency limit could fill its value long before it is reached. So the store replaces them by a hash.

import { sha256 } from "../../platform/sha256.ts";
import type { Command, RecordOptions } from "../../ports/store.ts";

/** The length of an id that the limiter generates. */
const MAX_LENGTH = 25;
/** These characters need no escape. The mark of a hash is not among them. */
const PLAIN_ID = /^[\w.:-]+$/;

export function withShortIds(command: Command): Command {
  switch (command.kind) {
    case "take": {
      const permit = command.permit && shorten(command.permit);
      return { ...command, permit, record: shortenRecord(command.record) };
    }
    case "give": {
      const undoes = command.undoes && { ...command.undoes, id: shorten(command.undoes.id) };
      return { ...command, record: shortenRecord(command.record), ...(undoes && { undoes }) };
    }
    case "settle":
    case "extend":
      return { ...command, id: shorten(command.id) };
    default:
      return command;
  }
}

function shortenRecord(record: RecordOptions | undefined): RecordOptions | undefined {
  return record && { ...record, id: shorten(record.id) };
}

function shorten(id: string): string {
  const isShort = id.length <= MAX_LENGTH && PLAIN_ID.test(id);
  return isShort ? id : `#${sha256(id).slice(0, MAX_LENGTH - 1)}`;
}
