// Creates the parts of a gossiping node, and connects them. docs/design/gossip-protocol.md explains their roles.

import type { GossipContext } from "../../ports/gossip-context.ts";
import type { GossipStatus, Warning } from "../../ports/telemetry.ts";
import { Allowance } from "./allowance/allowance.ts";
import { evictKeys } from "./allowance/eviction.ts";
import { KeyPolicies } from "./allowance/key-policies.ts";
import type { LimitLookup } from "./allowance/limit-lookup.ts";
import { sweepKeys } from "./allowance/sweep-keys.ts";
import { CountedKeys } from "./counts/counted-keys.ts";
import type { CountingStore } from "./counts/counting-store.ts";
import { Credit } from "./counts/credit.ts";
import { createClusterView, type NodeContext } from "./counts/node-context.ts";
import { NodeState } from "./counts/node-state.ts";
import { durationUs, HORIZON, OVER_LIMIT, RETENTION, UNREACHABLE_AFTER } from "./durations.ts";
import type { CheckedGossip } from "./gossip-options.ts";
import { Gossiper } from "./gossiper.ts";
import { Joining } from "./membership/joining.ts";
import { Peers } from "./membership/peers.ts";
import { readStatus } from "./read-status.ts";
import { Compactor } from "./replication/compactor.ts";
import { Publisher } from "./replication/publisher.ts";
import { RemoteUsage } from "./replication/remote-usage.ts";
import { Replica } from "./replication/replica.ts";
import { Retirement } from "./replication/retirement.ts";
import { Resets } from "./resets/resets.ts";
import { KeyStates } from "./state-transfer/key-states.ts";
import { PageServer } from "./state-transfer/page-server.ts";
import { SavedGossip } from "./state-transfer/saved-gossip.ts";
import { StateTransfer } from "./state-transfer/state-transfer.ts";
import { withSignatures } from "./wire/signed-transport.ts";

export interface GossipingOptions extends Omit<GossipContext, "policies">, LimitLookup {
  readonly gossip: CheckedGossip;
  readonly store: CountingStore;
  /** Identifies this run of the node, in 16 hexadecimal digits. */
  readonly instance: string;
  /** The memory limit of the store, including gossip's own records. */
  readonly maxBytes: number;
}

/** The parts that the calls of a limiter need. */
export interface GossipNode {
  readonly context: NodeContext;
  readonly policies: KeyPolicies;
  readonly allowance: Allowance;
  readonly credit: Credit;
  readonly resets: Resets;
  readonly joining: Joining;
  readonly gossiper: Gossiper;
  /** Undefined unless the counts are saved in files. */
  readonly saved: SavedGossip | undefined;
  readonly status: () => GossipStatus;
}

/** A round publishes at most the keys that fill this many messages, so that the peers can keep up. */
const MESSAGES_PER_ROUND = 4;
const MIN_BYTES_PER_KEY = 8;

/** Loads the saved counts, if there are any. Call `gossiper.open()` to start the node. */
export function assembleNode(options: GossipingOptions): GossipNode {
  const { gossip, telemetry, timer, clock } = options;
  const warn = (warning: Warning) => telemetry?.onWarning?.(warning);

  const { context, policies, remoteUsage, replica, publisher, compactor, resets } =
    assembleCounting(options);
  const peers = createPeers(options, context, replica);

  const states = new KeyStates(context, replica);
  const stateTransfer = new StateTransfer(context, { replica, peers, states, warn });
  let saved: SavedGossip | undefined;
  if (options.save !== undefined) {
    saved = new SavedGossip(context, { replica, states, stateTransfer, clock, warn });
    // `save` takes the writer of future lines, and returns the lines that were saved earlier.
    const earlierLines = options.save(saved);
    saved.load(earlierLines);
    stateTransfer.recordLoad();
  }

  const joining = new Joining(context, {
    replica,
    peers,
    transport: gossip.transport,
    hasMerged: (address) => stateTransfer.hasMerged(address),
  });
  const gossiper = new Gossiper(context, {
    gossip,
    timer,
    replica,
    peers,
    joining,
    publisher,
    usage: remoteUsage,
    stateTransfer,
    pageServer: new PageServer(context, replica, states),
    transport: withSignatures(gossip, telemetry),
    afterRound: () => {
      sweepKeys(context);
      evictKeys(context, telemetry);
      compactor.run(peers.addresses());
    },
  });

  return {
    context,
    policies,
    allowance: new Allowance(context, (key) => gossiper.reportEarly(key)),
    credit: new Credit(context, options.maxBytes),
    resets,
    joining,
    gossiper,
    saved,
    status: () => readStatus({ context, replica, publisher, remoteUsage, peers, joining }),
  };
}

/**
 * Creates the parts that keep the counts. There are two cycles: `context` with `policies`, and `replica` with `resets`.
 * The first of each pair reaches the second through a callback, which no constructor calls.
 */
function assembleCounting(options: GossipingOptions) {
  const { gossip, telemetry } = options;

  const context: NodeContext = createContext(options, (key) => policies.update(key));
  const remoteUsage = new RemoteUsage(context, telemetry);
  const policies = new KeyPolicies(context, options);

  const ownNode = createOwnNode(options);
  const replica: Replica = new Replica(ownNode, context.keys, (register, previous) => {
    const cutChange = resets.applyWrite(register, previous);
    return remoteUsage.add(register, previous, cutChange);
  });
  replica.enterPhase("empty");

  const maxKeysPerRound = Math.floor(
    (MESSAGES_PER_ROUND * gossip.maxMessageBytes) / MIN_BYTES_PER_KEY,
  );
  const publisher = new Publisher(context, ownNode, maxKeysPerRound);
  const retirement = new Retirement(context, replica);
  const compactor = new Compactor(context, replica, retirement);
  const resets = new Resets(context, replica, retirement);

  return { context, policies, remoteUsage, replica, publisher, compactor, resets };
}

/** Messages list only nodes with a version above 0. So start at 1, and peers find this node before its first write. */
function createOwnNode({ gossip, instance, region }: GossipingOptions): NodeState {
  const node = new NodeState(instance, { address: gossip.transport.address, region });
  node.bumpVersion();
  return node;
}

function createContext(options: GossipingOptions, policyOf: NodeContext["policyOf"]): NodeContext {
  const { gossip, store, clock, random, region } = options;
  return {
    store,
    keys: new CountedKeys(options.maxBytes, store.keys.usage),
    random,
    region,
    cluster: createClusterView(),
    policyOf,
    basePolicyOf: (policy) => options.policyOf(policy),
    wall: () => clock.now(),
    steady: () => clock.steady(),
    intervalUs: 1_000 * gossip.intervalMs,
    horizonUs: durationUs(HORIZON, gossip.intervalMs),
    overLimitUs: durationUs(OVER_LIMIT, gossip.intervalMs),
    retentionUs: durationUs(RETENTION, gossip.regionIntervalMs),
  };
}

function createPeers(options: GossipingOptions, context: NodeContext, replica: Replica): Peers {
  const { gossip, telemetry } = options;
  return new Peers(
    {
      replica,
      cluster: context.cluster,
      members: () => gossip.transport.members(),
      changed: (change) => telemetry?.peerChanged?.(change),
      unreachableAfterUs: durationUs(UNREACHABLE_AFTER, gossip.intervalMs),
      farUnreachableAfterUs: durationUs(UNREACHABLE_AFTER, gossip.regionIntervalMs),
    },
    context.steady(),
  );
}
