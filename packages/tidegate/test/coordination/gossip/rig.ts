// The parts of one gossiping node, without a network: its store, a policy and a key, on a manual clock. It serves the
// tests of single steps, such as publishing a count or charging that of a peer.
//
// A register is one node's running total for a key. The rig can add registers as if peers had sent them.

import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { withCounters } from "../../../src/algorithms/limits.ts";
import type { Register } from "../../../src/coordination/gossip/counts/counted-key.ts";
import { CountedKeys } from "../../../src/coordination/gossip/counts/counted-keys.ts";
import { CountingStore } from "../../../src/coordination/gossip/counts/counting-store.ts";
import { encodeDemand } from "../../../src/coordination/gossip/counts/demand.ts";
import { limitIdsOf } from "../../../src/coordination/gossip/counts/limit-ids.ts";
import {
  createClusterView,
  type NodeContext,
} from "../../../src/coordination/gossip/counts/node-context.ts";
import type { NodeState } from "../../../src/coordination/gossip/counts/node-state.ts";
import type { Limit } from "../../../src/index.ts";
import { createPolicy, type Policy, withOtherLimits } from "../../../src/policy/policy.ts";
import type { PolicyOptions } from "../../../src/policy/policy-options.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { nodeStateOf, type RegisterFields, setFields } from "./messages.ts";

/** The first reading of the steady clock, in microseconds. Its origin is unrelated to that of the wall clock. */
export const STEADY_AT_START = 1_000_000_000;

/** Creates the parts for the policy "api" with these limits, and its key "k". The node has joined its cluster. */
export function createRig(limits: readonly Limit[], options: Omit<PolicyOptions, "limits"> = {}) {
  const clock = createManualClock();
  const startedAt = clock.now();
  const random = createSeededRandom(1);

  const store = new CountingStore({ clock, random });
  const written = createPolicy("api", { ...options, limits });
  const policy: Policy = withOtherLimits(written, written.limits.map(withCounters));
  const keys = new CountedKeys();
  const key = keys.activate("api", "k");
  key.counted.policy = policy;

  const cluster = createClusterView();
  cluster.hasJoined = true;
  const steady = () => clock.now() - startedAt + STEADY_AT_START;
  const context: NodeContext = {
    store,
    keys,
    random,
    cluster,
    steady,
    region: "",
    wall: () => clock.now(),
    policyOf: (counted) => counted.policy,
    basePolicyOf: () => policy,
    // The durations of a node that gossips every 100 ms; see spans.ts in the sources.
    intervalUs: 100_000,
    horizonUs: 500_000,
    overLimitUs: 1_000_000,
    retentionUs: 30_000_000,
  };
  let peerCount = 0;

  return {
    clock,
    random,
    store,
    policy,
    key,
    cluster,
    steady,
    context,
    /** Adds the key's register of a new, reachable peer, which is asked for this many units a second. */
    addPeerRegister(demand: number, fields: RegisterFields = {}): Register {
      peerCount += 1;
      const node: NodeState = nodeStateOf(`${peerCount}`.padStart(16, "0"));
      node.liveness.isUnreachable = false;
      const register = keys.addRegister(node, 1, key.counted, limits.length);

      // The peer counts under the same limits as this node.
      register.terms = { ids: limitIdsOf(policy.limits), life: 0 };
      setFields(register, { demand: encodeDemand(demand), ...fields });
      register.updatedAt = steady();
      return register;
    },
    remaining: () => store.peek({ policy, key: "k", cost: 0 }).remaining,
  };
}
