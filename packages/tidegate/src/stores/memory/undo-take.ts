// Undoes the take of one group of a call, because another group has denied. Twin of a part of give() in
// redis/lua/commands.lua.

import type { Command } from "../../ports/store.ts";
import type { MemoryCommands } from "./memory-commands.ts";

/** Call it before the units are given back. */
export function undoTake(commands: MemoryCommands, command: Command, now: number): void {
  if (command.kind !== "give" || command.undoes === undefined) return;
  const { part, takenAt, receipt, record, undoes } = command;
  const undone = commands.findRecord(undoes.first, undoes.id, now);
  if (undone !== undefined) {
    undone.status = "undone";
    undone.expiresAt = Math.min(undone.expiresAt, now + undoes.deniedUs);
  }
  const isRepeated = record && commands.findRecord(part, record.id, now);
  if (isRepeated || receipt?.holdAt === undefined) return;
  const { ttlUs } = undoes;
  const change = { at: receipt.holdAt, ends: takenAt + ttlUs, ttlUs, held: -part.cost };
  commands.keys.changeHold(part, change, takenAt, now);
}
