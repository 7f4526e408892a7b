// The faults that every shared store must survive, in the order of the tables in docs/store-faults.md.
//
// Each fault has a rule, and a `run` that asserts it. How the fault comes about differs by store, so the store's test
// file supplies `cause`. What `cause` returns is the fault's effect, such as an outage with its repair. A node is a
// limiter that allows LIMIT units for each key, and fails open; see scene.ts.

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { unhurried } from "tidegate-test-support/timeouts";
import { withHeapLimit } from "../../../packages/tidegate/test/support/heap-used.ts";
import { blockProcess, connectsWhileBusy } from "./busy-start.ts";
import {
  countsAlone,
  isUnavailable,
  losesData,
  type Outage,
  outageAtStart,
  outageLater,
  recoversWhileFrozen,
  survives,
} from "./outages.ts";
import { LIMIT, type Node, type Scene } from "./scene.ts";
import { failsForStuckKey } from "./stuck-key.ts";
import { elapse, eventually } from "./time.ts";
import { servesWithinLimit } from "./within-limit.ts";

export interface Fault<Effect> {
  /** The first two cells of its row in docs/store-faults.md. */
  readonly title: string;
  readonly rule: string;
  /**
   * - "patient": no call should time out, so timeouts are extended.
   * - "waits": it waits for seconds. It runs beside the others of this kind.
   * - "heavy": it computes for seconds, or blocks the process.
   */
  readonly pace?: "patient" | "waits" | "heavy";
  run(scene: Scene, cause: () => Promise<Effect>): Promise<void>;
}

/** Infers the type of a fault's effect. */
const fault = <Effect = unknown>(definition: Fault<Effect>) => definition;

/** With so small a heap, the flood exceeds the memory of the queue, however fast the store is. */
const FLOOD_HEAP_BYTES = 64 * 2 ** 20;
const FLOOD_CHECKS = 40_000;
/** This many failures in different ticks open a circuit. */
const FAILURES_TO_OPEN = 5;

const OUTAGE = "An outage";

export const FAULTS = {
  // Outages
  down: fault({
    title: "unreachable at the start",
    rule: OUTAGE,
    async run(scene, cause: () => Promise<Outage>) {
      const outage = await cause();
      await countsAlone(scene.open({ onStoreFailure: "local" }));
      await survives(scene.open(), outage);
    },
  }),
  password: fault({ title: "wrong password", rule: OUTAGE, run: outageAtStart }),
  permission: fault({ title: "missing permission", rule: OUTAGE, run: outageAtStart }),
  readOnly: fault({ title: "read-only", rule: OUTAGE, run: outageAtStart }),
  full: fault({ title: "full", rule: OUTAGE, run: outageLater }),
  restart: fault({ title: "killed and restarted", rule: OUTAGE, run: outageLater }),
  frozen: fault({ title: "frozen", rule: OUTAGE, pace: "waits", run: outageLater }),
  moved: fault({
    title: "the primary vanishes, and its address moves",
    rule: "An outage, until the limiter connects to the new primary",
    pace: "waits",
    run: outageLater,
  }),
  demoted: fault({
    title: "the primary becomes a replica, and its address moves",
    rule: "An outage, until the limiter connects to the new primary",
    pace: "waits",
    async run(scene, cause: () => Promise<Outage>) {
      const node = scene.open();
      await node.ready();
      const outage = await cause();
      // The circuit of a new node is closed, so its read reaches the replica.
      await assert.rejects(scene.open().limiter.usage({ policy: "api", key: "k" }), isUnavailable);
      await survives(node, outage);
    },
  }),
  frozenProcess: fault({
    title: "it is back, and the process is frozen between requests",
    rule: "The next check tries the store, in place of a probe",
    pace: "heavy",
    run: recoversWhileFrozen,
  }),

  // Trouble with a connection
  slowStart: fault<() => unknown>({
    title: "slow first connection",
    rule: "The first check waits for it, and is counted",
    async run(scene, delay) {
      const release = await delay();
      const first = scene.open({ timeout: "100ms" }).take("k");
      await elapse(200); // twice the timeout

      // The timeout must begin only now. Extended, it cannot pass on a busy machine.
      await unhurried(async () => {
        await release();
        assert.equal(await first, "store");
      });
    },
  }),
  busyStart: fault({
    title: "the process is busy while it connects",
    rule: "No check fails",
    pace: "patient",
    run: connectsWhileBusy,
  }),
  idleClosed: fault<() => unknown>({
    title: "an idle connection is closed",
    rule: "No check fails",
    pace: "patient",
    async run(scene, prepare) {
      const close = await prepare();
      const node = scene.open();
      for (let count = 1; count <= 9; count += 1) {
        assert.equal(await node.take("k"), "store");
        assert.equal(await node.used("k"), count);
        await close();
      }
    },
  }),
  paused: fault({
    title: "the process is paused, and its connection dies",
    rule: "No check fails",
    pace: "patient",
    async run(scene, failNextUse) {
      const node = scene.open();
      assert.equal(await node.take("k"), "store");

      blockProcess(1_000);
      await failNextUse();

      assert.equal(await node.take("k"), "store");
      assert.equal(await node.used("k"), 2);
    },
  }),
  lostAnswer: fault({
    title: "an answer is lost",
    rule: "The check is not sent again; `TIDEGATE_STORE_FAILED`",
    pace: "patient",
    async run(scene, loseNext) {
      const node = scene.open();
      await node.ready();
      assert.equal(await node.used("unanswered"), 0);

      await loseNext();
      assert.equal(await node.take("unanswered"), "fail-open");
      assert.equal(await node.used("unanswered"), 1);

      await node.limiter.close();
      assert.equal(node.messagesOf("TIDEGATE_STORE_FAILED").length, 1);
    },
  }),

  // Load and contention
  slow: fault({
    title: "slower than the timeout",
    rule: "`TIDEGATE_STORE_SLOW` suggests a timeout",
    pace: "waits",
    async run(scene, delay) {
      const node = scene.open({ timeout: "30ms" });
      await eventually(() => node.limiter.ping());
      await delay();
      assert.match(await node.warns("TIDEGATE_STORE_SLOW"), /set timeout to "\d+ms"/);
    },
  }),
  flood: fault({
    title: "a flood of checks",
    rule: "They queue for five seconds at most. The excess is denied as `overload`; none fails open",
    pace: "heavy",
    async run(scene, cause) {
      await cause();
      const node = scene.open();
      await node.ready();

      const checkDistinctKeys = () =>
        Array.from({ length: FLOOD_CHECKS }, (_, at) => node.take(`${at}`));
      const sources = await Promise.all(withHeapLimit(FLOOD_HEAP_BYTES, checkDistinctKeys));

      assert.deepEqual(new Set(sources), new Set(["store", "overload"]), inspect(node.warnings));
      await node.warns("TIDEGATE_OVERLOADED");
    },
  }),
  hotKey: fault({
    title: "many nodes check one key",
    rule: "The limit holds, and the store decides other keys",
    pace: "patient",
    async run(scene, cause) {
      const nodes = Array.from({ length: 8 }, () => scene.open());
      await Promise.all(nodes.map((node) => node.ready()));
      await cause();

      // Each check of the hot key costs a tenth of the limit, so 10 of the 8 × 12 fit.
      let allowed = 0;
      const checkHotAndOwnKey = async (node: Node, at: number) => {
        const [hot, other] = await Promise.all([node.check("hot", LIMIT / 10), node.take(`${at}`)]);
        assert.equal(other, "store");
        if (hot.allowed) allowed += 1;
      };
      for (let round = 0; round < 12; round += 1) await Promise.all(nodes.map(checkHotAndOwnKey));

      assert.equal(allowed, 10);
    },
  }),
  withinLimit: fault({
    title: "many nodes check one key that is within its limit",
    rule: "No check is denied",
    pace: "heavy",
    run: servesWithinLimit,
  }),
  locked: fault<() => unknown>({
    title: "other writers take turns on a key for five seconds",
    rule: "Its checks are denied as `overload`",
    pace: "waits",
    async run(scene, lock) {
      const node = scene.open();
      await eventually(async () => assert.equal(await node.take("k"), "store"));
      const unlock = await lock();
      try {
        // If these denials counted as failures, they would open the circuit, and the last check would fail open.
        const checks = [node.check("k")];
        while (checks.length <= FAILURES_TO_OPEN) {
          await new Promise(setImmediate);
          checks.push(node.check("k"));
        }
        const checkAfterwards = checks.at(-1)!.then(() => node.check("k"));

        for (const decision of await Promise.all([...checks, checkAfterwards])) {
          assert.partialDeepStrictEqual(decision, { allowed: false, source: "overload" });
        }
      } finally {
        await unlock();
      }
      await eventually(async () => assert.equal(await node.take("k"), "store"));
    },
  }),
  stuck: fault<() => unknown>({
    title: "another program's transaction keeps a key locked",
    rule: "After a second, an outage for that key; `TIDEGATE_STORE_FAILED` names the transaction",
    pace: "waits",
    run: failsForStuckKey,
  }),

  // Lost or unreadable data
  emptied: fault({
    title: "all data is lost",
    rule: "`TIDEGATE_STORE_LOST_DATA`",
    pace: "waits",
    run: losesData,
  }),
  snapshot: fault({
    title: "an older snapshot or a lagging replica takes over",
    rule: "`TIDEGATE_STORE_LOST_DATA`",
    pace: "waits",
    run: losesData,
  }),
  volatile: fault<RegExp>({
    title: "not set to persist counts that last a day or more",
    rule: "`TIDEGATE_STORE_NOT_PERSISTENT` names the setting",
    async run(scene, cause) {
      const before = scene.open();
      await before.ready();
      await before.limiter.close();
      assert.deepEqual(before.messagesOf("TIDEGATE_STORE_NOT_PERSISTENT"), []);
      const setting = await cause();
      assert.match(await scene.open().warns("TIDEGATE_STORE_NOT_PERSISTENT"), setting);
    },
  }),
  evicts: fault({
    title: "set to evict counts",
    rule: "`TIDEGATE_REDIS_EVICTS` names the setting",
    async run(scene, cause: () => Promise<RegExp>) {
      const setting = await cause();
      const node = scene.open();
      assert.match(await node.warns("TIDEGATE_REDIS_EVICTS"), setting);
      await node.ready();
      assert.equal(node.messagesOf("TIDEGATE_REDIS_EVICTS").length, 1);
    },
  }),
  otherVersion: fault({
    title: "another version of Tidegate wrote a different format",
    rule: "A warning asks you to run only one version",
    pace: "patient",
    async run(scene, rewrite) {
      const before = scene.open();
      await before.take("k");
      await before.limiter.close();

      await rewrite();
      const node = scene.open();
      await node.take("k");
      await eventually(() => assert.match(inspect(node.warnings), /run one version/i));
    },
  }),
  damaged: fault({
    title: "the value of a key is damaged",
    rule: "Other keys are not affected, however often it is checked",
    pace: "patient",
    async run(scene, damage) {
      const node = scene.open();
      await Promise.all([node.check("k", 500), node.take("other")]);

      await damage();
      const [damaged, other] = await Promise.all([node.check("k"), node.take("other")]);
      assert.notEqual(damaged.remaining, LIMIT - 500 - 1, "the damage has taken effect");

      for (let count = 0; count < 10; count += 1) await node.take("k");
      assert.equal(other, "store");
      assert.equal(await node.take("other"), "store");
      assert.equal(await node.used("other"), 3);
    },
  }),

  // Use of resources
  idle: fault<() => unknown>({
    title: "the application makes no calls",
    rule: "The limiter soon stops calling the store, even with `onStoreFailure: share`",
    pace: "waits",
    async run(scene, watch) {
      // The value of `traffic()` changes whenever the store gets a call.
      const traffic = await watch();
      const atStart = traffic();
      await scene.open({ onStoreFailure: "share" }).ready();
      assert.notEqual(traffic(), atStart);
      await eventually(async () => {
        const before = traffic();
        await elapse(3_000);
        assert.equal(traffic(), before);
      });
    },
  }),
  reopened: fault<() => number>({
    title: "limiters are closed and created again",
    rule: "They share one connection, which closes with the last",
    pace: "patient",
    async run(scene, watch) {
      const connections = await watch();
      const store = scene.createStore();
      // In each round two limiters take a unit each, and the count outlives them.
      for (const used of [2, 4]) {
        const [first, last] = [scene.open({}, store), scene.open({}, store)];
        await Promise.all([first.take("k"), last.take("k")]);
        assert.equal(connections(), 1);
        await first.limiter.close();
        assert.equal(await last.used("k"), used);
        await last.limiter.close();
        await eventually(() => assert.equal(connections(), 0));
      }
    },
  }),
};
