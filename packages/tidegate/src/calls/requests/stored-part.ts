// Resolves a counter that was saved with the choice of its request, under the limits that are in force now.

import { readChosenRequest } from "../../policy/stored-choice.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import type { CallContext } from "../call-context.ts";
import { createKeyParts, type PartList } from "./parts.ts";

export interface StoredPart {
  /** With its unit, such as "chat/tokens". */
  readonly policy: string;
  readonly choice: string;
  /** As the store has it, so a credential is hashed. */
  readonly key: string;
}

/** Returns undefined if the policy no longer has the unit. The policy itself must exist. */
export function findStoredPart(context: CallContext, stored: StoredPart): CallPart | undefined {
  const list = resolveStored({ ...context, storedKey: (_policy, key) => key }, stored);
  list.addOtherUnits(list.firstRequest);
  return list.parts.find(({ policy }) => policy.name === stored.policy);
}

function resolveStored(context: CallContext, { policy, key, choice }: StoredPart): PartList {
  const owner = { policy: withoutUnit(policy), key };
  const request = { ...owner, ...readChosenRequest(choice, owner) };
  try {
    return createKeyParts(context, request, { withFixed: true });
  } catch {
    // The plan has been removed, or the limits no longer fit the policy.
    const { billingDay } = request;
    return createKeyParts(context, { ...owner, billingDay }, { withFixed: true });
  }
}
