// Contention for a key is no reason to deny it.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import type { Node, Scene } from "./scene.ts";
import { eventually } from "./time.ts";

const NODES = 16;
const ROUNDS = 10;

/** @param delay makes the store so distant that the nodes cannot all have a turn within their timeout. */
export async function servesWithinLimit(
  scene: Scene,
  delay: () => Promise<unknown>,
): Promise<void> {
  const limits = [fixedWindow({ limit: NODES * ROUNDS, window: "36500d" })];
  const nodes = Array.from({ length: NODES }, () => scene.open({ limits }));
  await Promise.all(nodes.map((node) => node.ready()));
  await delay();

  let counted = 0;
  const checkAll = async (node: Node) => {
    for (let round = 0; round < ROUNDS; round += 1) {
      const { allowed, source } = await node.check("org");
      assert.ok(allowed, source);
      // On a busy machine, a check may time out. It may still be charged.
      if (source !== "fail-open") counted += 1;
    }
  };
  await Promise.all(nodes.map(checkAll));

  await eventually(async () => {
    const { used } = (await nodes[0]!.limiter.usage({ policy: "api", key: "org" })).limits[0]!;
    assert.ok(counted > 0, "every check failed open");
    assert.ok(used >= counted, `${used} units are used, but ${counted} were counted`);
    assert.ok(used <= NODES * ROUNDS, `${used} units are used, more than there were checks`);
  });
}
