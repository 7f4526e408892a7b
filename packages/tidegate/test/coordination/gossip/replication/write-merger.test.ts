// A received write gets its time on the clock of the receiver.

import assert from "node:assert/strict";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import { messageOf, nodeStateOf, readInto, writeRegister } from "../messages.ts";

const SECOND_US = 1_000_000;

test("a write keeps its age, so an old report does not count as a fresh one", () => {
  const sender = nodeStateOf("000000000000000a");
  writeRegister(sender, { policy: "api", name: "k" }, { units: 1 }, 2 * SECOND_US);
  const fiveSecondsLater = messageOf([[sender, 0]], 7 * SECOND_US);

  const writtenAt: number[] = [];
  const replica = new Replica(nodeStateOf("000000000000000b"), new CountedKeys(), (register) => {
    writtenAt.push(register.updatedAt);
  });
  readInto(replica, fiveSecondsLater, 100 * SECOND_US);

  assert.deepEqual(writtenAt, [95 * SECOND_US]);
});
