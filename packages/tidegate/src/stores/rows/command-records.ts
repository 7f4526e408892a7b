// Lists the recorded answers that a command may read or write. A store records the answer to a request under its id, so
// that a retry is charged once. A database must lock these records before the command runs, and a file must save them
// afterwards.

import type { Command, Part, TakeCommand } from "../../ports/store.ts";
import { needsRecords } from "../request-identity.ts";
import { tombstoneIdOf } from "../tombstones.ts";

/** A record is named after its id, and the policy and key of its request's first part. */
export interface RecordLocation {
  readonly first: Part;
  readonly id: string;
}

export function listRecords(command: Command): RecordLocation[] {
  switch (command.kind) {
    case "take": {
      const id = command.record?.id ?? findTombstoneId(command);
      return id === undefined ? [] : [{ first: command.parts[0]!, id }];
    }
    case "give": {
      const own = command.record ? [{ first: command.part, id: command.record.id }] : [];
      // A rollback also changes the record of the take that it undoes.
      return command.undoes ? [...own, command.undoes] : own;
    }
    case "settle":
    case "extend":
      // The parts may come in another order than in the reservation, so any of them may have been its first.
      return needsRecords(command) ? command.parts.map((first) => ({ first, id: command.id })) : [];
    default:
      return [];
  }
}

/**
 * A take of permits alone has no record, but may have a tombstone. If this limiter has generated the id, we save that
 * row. The take was then sent before its settlement, and cannot be written after it: it has either locked the key
 * first, or its conditional write fails because the tombstone has changed the key's value.
 */
function findTombstoneId(take: TakeCommand): string | undefined {
  return take.freshPermit ? undefined : tombstoneIdOf(take);
}
