// Parts of a node without the rest: a store, a policy, a key and the registers of other nodes, on a manual clock.

import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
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
import { createPolicy, type Policy } from "../../../src/policy/policy.ts";
import type { PolicyOptions } from "../../../src/policy/policy-options.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { nodeStateOf, type RegisterFields, setFields } from "./messages.ts";

/** Difference between steady time and wall time. */
export const STEADY_AT_START = 1_000_000_000;

/** Creates the parts for the policy "api" with these limits, and its key "k". The node has joined its cluster. */
export function createRig(limits: readonly Limit[], options: Omit<PolicyOptions, "limits"> = {}) {
  const clock = createManualClock();
  const began = clock.now();
  const random = createSeededRandom(1);

  const store = new CountingStore({ clock, random });
  const policy: Policy = createPolicy("api", { ...options, limits });
  const keys = new CountedKeys();
  const key = keys.activate("api", "k");
  key.counted.policy = policy;

  const cluster = createClusterView();
  cluster.hasJoined = true;
  const steady = () => clock.now() - began + STEADY_AT_START;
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
    intervalUs: 100_000,
    horizonUs: 500_000,
    overLimitUs: 1_000_000,
    retentionUs: 30_000_000,
  };
  let others = 0;

  return {
    clock,
    random,
    store,
    policy,
    key,
    cluster,
    steady,
    context,
    /** Adds another node's register for the key. */
    other(demand: number, fields: RegisterFields = {}): Register {
      others += 1;
      const node: NodeState = nodeStateOf(`${others}`.padStart(16, "0"));
      node.liveness.isUnreachable = false;
      const register = keys.addRegister(node, 1, key.counted, limits.length);

      register.terms = { ids: limitIdsOf(policy.limits), life: 0 };
      setFields(register, { demand: encodeDemand(demand), ...fields });
      register.updatedAt = steady();
      return register;
    },
    remaining: () => store.peek({ policy, key: "k", cost: 0 }).remaining,
  };
}
