// Resets and unblocks: changes that act once on a key's state. They define nothing, and cannot be undone.

import type { Limiter } from "tidegate";
import { resetInStore } from "tidegate/internal/service";
import type { Change, ChangeTarget } from "./change.ts";

export type Action = ChangeTarget & Pick<Change, "limit" | "previous">;

export function isAction(kind: Change["kind"]): boolean {
  return kind === "reset" || kind === "reset-limit" || kind === "unblock";
}

/** Rejects unless the store confirms the action. */
export function runAction(
  limiter: Limiter,
  { kind, policy, key, limit, previous }: Action,
): Promise<void> {
  const request = { policy, key: key! };
  return kind === "unblock"
    ? limiter.unblock(request)
    : resetInStore(limiter, request, { limit, previous });
}
