// Callers beyond their own limit, beside others who share a larger limit with them. For each frontend on a Cluster.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { patient } from "./patient-policies.ts";

/** No unit returns during a test. */
const upTo = (capacity: number) => ({
  timeout: "1s",
  limits: [tokenBucket({ capacity, refill: "1/1h" })],
});

export const POLICIES = patient<string>({
  endpoint: upTo(100),
  user: upTo(5),
  channel: upTo(700),
  recipient: upTo(1),
});

/** Sends a list, as keys by policy. Resolves with whether it was allowed. */
export type SendList = (keys: Record<string, string>) => Promise<boolean>;

export async function assertDeniedListsHurtNobody(send: SendList): Promise<void> {
  const countAllowed = async (length: number, keysOf: (key: string) => Record<string, string>) => {
    const answers = Array.from({ length }, (_, index) => send(keysOf(`${index}`)));
    return (await Promise.all(answers)).filter(Boolean).length;
  };

  // A bot floods the endpoint. Its denied lists must leave room there for the other users.
  const [bot, others] = await Promise.all([
    countAllowed(300, () => ({ endpoint: "search", user: "bot" })),
    countAllowed(30, (user) => ({ endpoint: "search", user })),
  ]);

  // 400 recipients are at their limit. Their denied lists must leave the channel's 700 units to the other 600.
  await countAllowed(400, (recipient) => ({ recipient }));
  const sent = await countAllowed(1_000, (recipient) => ({ recipient, channel: "mail" }));

  assert.deepEqual({ bot, others, sent }, { bot: 5, others: 30, sent: 600 });
}
