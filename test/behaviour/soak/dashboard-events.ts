// An operator on the dashboard of the applications.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { eventually } from "tidegate-test-support/eventually";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import { changeOverride, type SoakEvent } from "./audit.ts";
import { AUDITED, type Nodes, POSITIONS } from "./nodes.ts";
import { TOKEN } from "./programs.ts";

export function dashboardEvents(dashboard: TidegateProcess, nodes: Nodes, random: SeededRandom) {
  const admin = adminOf(dashboard.adminPort, TOKEN);

  /** Every process must obey a block, and its end. */
  const block: SoakEvent = async () => {
    const request = { policy: random.pick(AUDITED), key: randomUUID(), cost: 1 };
    for (const blocked of [true, false]) {
      await changeOverride(admin, request, blocked ? { blocked } : undefined);
      await eventually(async () => {
        for (const { frontends } of nodes.running) {
          const answer = await frontends[0]!.peek!(request);
          assert.equal(answer.allowed, !blocked, JSON.stringify(answer));
        }
      });
    }
    return undefined;
  };

  /** The dashboard must list every process, have a history, and explain a key. */
  const view: SoakEvent = () =>
    eventually(
      async () => {
        const listed = (await admin.status()).nodes.filter(({ isDashboard }) => !isDashboard);
        assert.ok(listed.length >= POSITIONS.length, "the dashboard lacks a process");
        const { policies } = await admin.call<{ policies: unknown[] }>("GET", "/history");
        assert.ok(policies.length > 0, "the history is empty");
        await admin.explain({ policy: random.pick(AUDITED), key: "sum:0:0" });
        return undefined;
      },
      undefined,
      500,
    );

  return { block, view };
}
