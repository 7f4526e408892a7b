// Loads the lines in which a node has saved its counts, at its start. line-format.ts has their format.
//
// The file is read like a peer. Each line is a gossip message with registers, which are the nodes' running totals for
// each key, and a page with the exact states of some keys. A snapshot is a run of lines that has all keys.
//
// A state may include the registers of later lines, and is corrected by them. So the order is:
//
// 1. Load the registers of all lines.
// 2. Drop the registers that must not correct a state, or do not fit the memory.
// 3. Load the states of all lines.

import { messageOf } from "../../../platform/message-of.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import { type Replica, versionsOf } from "../replication/replica.ts";
import { applyStates } from "./apply-states.ts";
import { findLastSnapshot, readLine, type SavedMessage } from "./line-format.ts";

/** A node at this version counts as having sent all its writes, whichever of them a state names. */
const EVERY_VERSION = Number.POSITIVE_INFINITY;

/**
 * Loads lines into a node that has had no message yet. If they may lack counts, the node will copy a peer's store.
 * @returns the reason why the first unreadable line was skipped, if there is one.
 */
export function loadLines(
  allLines: readonly string[],
  context: NodeContext,
  replica: Replica,
): string | undefined {
  // Skip the lines before the last snapshot. They may have keys that were reset since, and registers of "forgotten"
  // nodes: those that ended long ago, and whose units remain only in the states.
  const snapshot = findLastSnapshot(allLines);
  const lines = allLines.slice(snapshot.from);

  loadRegisters(lines, context, replica);
  const forgotten = closeForgottenNodes(context, replica);

  // If the node restarted with less memory, drop the registers so that they do not evict the states.
  const isMemoryFull = context.keys.budget.roomForKeys < 1;
  if (isMemoryFull) {
    for (const node of replica.nodes()) {
      context.keys.compact(node, node.version);
    }
  }

  const states = loadStates(lines, context, replica);
  for (const node of forgotten) {
    replica.remove(node);
  }

  const isComplete = snapshot.isWhole && !isMemoryFull && states.isComplete;
  replica.catchUp.recordCopy({ isComplete });
  return states.fault;
}

/** The first pass. It skips unreadable lines silently, because the second pass meets them again. */
function loadRegisters(
  lines: readonly string[],
  { wall, steady }: NodeContext,
  replica: Replica,
): void {
  tryEach(lines, (line) => {
    const message = readLine(line, { skipsStates: true });
    // The steady clock starts anew with each process, so only the wall clock can date the line.
    const writtenAt = steady() - Math.max(wall() - message.page.wallUs, 0);
    const { versions } = replica.receive(message, writtenAt, writtenAt);
    replica.adoptForgotten(message.page, writtenAt);

    // If an earlier line listed a node and this one does not, the writer has forgotten it in between.
    for (const node of replica.nodes()) {
      if (node !== replica.own && !versions.has(node.instance)) {
        node.isForgotten = true;
      }
    }
  });
}

/**
 * Later states include all units of a forgotten node, without naming its registers. So we remove those, and treat every
 * write of the node as received: no state is then corrected for it. The caller removes the nodes after the states.
 */
function closeForgottenNodes({ keys }: NodeContext, replica: Replica): NodeState[] {
  const forgotten = replica.listed().filter(({ isForgotten }) => isForgotten);
  for (const node of forgotten) {
    node.raiseVersion(EVERY_VERSION);
    keys.compact(node, EVERY_VERSION);
  }
  return forgotten;
}

/** The second pass. The states are complete if the writer had all counts at its last line, and none can be wrong. */
function loadStates(
  lines: readonly string[],
  context: NodeContext,
  replica: Replica,
): { isComplete: boolean; fault: string | undefined } {
  let writerHadAllCounts = false;
  let mayLackReset = false;

  const fault = tryEach(lines, (line) => {
    const message = readLine(line, { skipsStates: false });
    const { header, digest, page } = message;
    const sender = { digest, versions: versionsOf(digest) };
    applyStates(context, page.states, { replica, sender, replaces: true, clockOffsetUs: 0 });

    writerHadAllCounts = header.hasAllCounts;
    mayLackReset ||= mayIncludeLostReset(message, replica);
  });
  return { isComplete: writerHadAllCounts && !mayLackReset && fault === undefined, fault };
}

/** Passes each line to `load`, and goes on if that throws. Returns the message of the first error, if there is one. */
export function tryEach(
  lines: readonly string[],
  load: (line: string) => void,
): string | undefined {
  let fault: string | undefined;
  for (const line of lines) {
    try {
      load(line);
    } catch (error) {
      fault ??= messageOf(error);
    }
  }
  return fault;
}

/**
 * A crash may have cut off the lines with the last writes. If one of those was a reset that no peer has received, a
 * state that already includes it disagrees with the rest of the cluster.
 */
function mayIncludeLostReset({ digest, page }: SavedMessage, replica: Replica): boolean {
  const hasLostWrites = digest.some(({ instance, version }) => {
    return version > replica.versionOf(instance);
  });
  if (!hasLostWrites) return false;

  return page.states.some(({ registers }) => registers.some(({ hasReset }) => hasReset));
}
