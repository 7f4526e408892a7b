// A transaction that stays open is an outage for the key that it has locked, and for no other.

import assert from "node:assert/strict";
import type { Scene } from "./scene.ts";
import { eventually } from "./time.ts";

export async function failsForStuckKey(
  scene: Scene,
  lock: () => Promise<() => unknown>,
): Promise<void> {
  const node = scene.open();
  await eventually(async () => assert.equal(await node.take("k"), "store"));
  const before = await node.used("k");

  const unlock = await lock();
  try {
    // More failures than would open the circuit.
    for (let count = 0; count < 8; count += 1) assert.equal(await node.take("k"), "fail-open");
    assert.match(
      await node.warns("TIDEGATE_STORE_FAILED"),
      /transaction \d+ keeps the row of a key locked/,
    );
    await node.ready();
    assert.deepEqual(node.messagesOf("TIDEGATE_STORE_UNAVAILABLE"), []);
  } finally {
    await unlock();
  }

  assert.equal(await node.used("k"), before);
  await eventually(async () => assert.equal(await node.take("k"), "store"));
}
