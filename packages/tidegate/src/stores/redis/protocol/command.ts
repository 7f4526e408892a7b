// The checks and commands that wait in a batch (batch.ts) until Redis has answered them.
//
// Each passes three steps: the batch stores its `answer` while it reads the reply, the caller awaits it, and it is
// delivered. A command has its caller's callbacks from the start. A check gets them through `then`, possibly only after
// its answer or error; `then` delivers it in that case.

import type { Decision } from "../../../decisions/decision.ts";
import type { Thenable } from "../../../ports/awaitable.ts";
import type { Command, Operation, Outcome } from "../../../ports/store.ts";
import { reusedId } from "../../request-identity.ts";

/** A check or another command that waits for its answer. */
export type Pending = PendingCheck | PendingCommand;

interface Result {
  /** The batch keeps the answer here until it has read the whole reply, which may turn out to be malformed. */
  answer: Decision | Outcome | undefined;
  /** Present if the batch has failed. */
  error?: unknown;
}

/** A check or a peek. Its caller awaits this object itself: a promise for each would take 10 % more time. */
export interface PendingCheck extends Result, Thenable<Decision> {
  readonly command: undefined;
  readonly cost: number;
  readonly isPeek: boolean;
  /** Both are set by `then`. */
  resolve: ((decision: Decision) => void) | undefined;
  reject: ((error: unknown) => void) | undefined;
}

/** Any other command. It has the callbacks of its promise until it is answered. */
export interface PendingCommand extends Result {
  readonly command: Command;
  resolve: ((outcome: Outcome) => void) | undefined;
  reject: ((error: unknown) => void) | undefined;
}

export function createPendingCheck(operation: Operation, cost: number): PendingCheck {
  const isPeek = operation === "peek";
  return {
    command: undefined,
    answer: undefined,
    resolve: undefined,
    reject: undefined,
    cost,
    isPeek,
    then,
  };
}

/** A full batch is sent at once, so the result may be there before the caller awaits it. */
function then(
  this: PendingCheck,
  resolve: (decision: Decision) => void,
  reject: (error: unknown) => void,
): void {
  this.resolve = resolve;
  this.reject = reject;

  if ("error" in this) {
    reject(this.error);
  } else if (this.answer !== undefined) {
    resolve(this.answer as Decision);
  }
}

export function rejectPending(pending: Pending, error: unknown): void {
  pending.error = error;
  pending.reject?.(error);
}

/**
 * Passes the answer to the caller, if that awaits it already. Call it only after the reply was read. A command that
 * still has no answer then is rejected, because its id belongs to another request.
 */
export function deliverAnswer(pending: Pending): void {
  const { command, answer, resolve, reject } = pending;
  if (resolve === undefined) return;

  // For the speed of garbage collection, an answered command must not keep its caller's objects alive.
  pending.answer = undefined;
  pending.resolve = undefined;
  pending.reject = undefined;

  const isIdReused = answer === undefined;
  if (isIdReused) {
    reject?.(reusedId(recordIdOf(command)));
  } else {
    // A check has a Decision, and any other command an Outcome. TypeScript cannot pair them with `resolve`.
    resolve(answer as Decision & Outcome);
  }
}

function recordIdOf(command: Command | undefined): string {
  const record = command !== undefined && "record" in command ? command.record : undefined;
  return record?.id ?? "";
}
