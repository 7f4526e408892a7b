// A cluster of real limiters that gossip in virtual time, over a simulated network. Its nodes have the addresses
// "node-0", "node-1" and so on. A test sends requests with `ask()`, lets time pass with `pass()`, and changes the
// `weather` to lose, repeat, delay or cut off messages. The same `random` gives the same run.

import type { GossipMessage, GossipStatus, InternalTelemetry, PeerChange } from "tidegate/internal";
import { unwrapGossip, wrapGossip } from "tidegate/internal";
import { createLoop, VirtualTime } from "../../../../simulator/src/world/virtual-time.ts";
import { type Gossip, type GossipOptions, gossip } from "../../../src/coordination/gossip/index.ts";
import { createLimiter, type Limiter } from "../../../src/index.ts";
import type { PolicyOptions } from "../../../src/policy/policy-options.ts";
import type { SavedLines } from "../../../src/ports/gossip-context.ts";
import type { Random } from "../../../src/ports/random.ts";

/** State of the network. */
export interface Weather {
  /** The mean delay of a message. Each takes from half to one and a half times as long. */
  latencyUs: number;
  /** The probability that a message is lost. */
  loss: number;
  /** The probability that a message is sent twice. */
  repeats: number;
  /** Groups of addresses that cannot reach each other. Unlisted addresses form one more group. */
  sides: readonly (readonly string[])[];
  /** Returns whether a message from one node to another is lost. */
  blocks: (from: string, to: string) => boolean;
}

/** One run of a node. A restart replaces it with a new object. */
export interface ClusterNode {
  readonly address: string;
  limiter: Limiter;
  status: () => GossipStatus;
  /** The changes of its peers' states that it has reported. */
  changes: PeerChange[];
  /** The telemetry of its messages. */
  messages: GossipMessage[];
  isDown: boolean;
  /** A sleeping node does nothing: its timers wait, and messages to it are lost. */
  isAsleep: boolean;
  /** The codes of its warnings. */
  warnings: string[];
  /** Brings the file of the node up to date, as a service does twice a second, and returns its lines. */
  save(): string[];
  /** The source of these lines, to save them step by step. */
  lines: SavedLines;
}

/** Options of a cluster. */
export interface ClusterOptions {
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly nodes: number;
  readonly random: Random;
  readonly telemetry?: Pick<InternalTelemetry, "onThreshold">;
  readonly interval?: string;
  readonly regionInterval?: string;
  readonly region?: (node: number) => string;
  readonly secret?: (node: number) => string;
  /** How far the wall clock of a node is ahead. It is read each time, so a test can step a clock. */
  readonly skewUs?: (node: number) => number;
  readonly maxMessageBytes?: number;
  readonly maxBytes?: number;
  readonly startUs?: number;
  /** Whether the clocks measure durations independently of the wall clock; default true. */
  readonly hasSteadyClock?: boolean;
}

const START_US = Date.UTC(2026, 0, 1) * 1_000;
/** The steady clocks of real machines have unrelated origins, so those of the nodes are this far apart. */
const STEADY_OFFSET_US = 7_000_000;

/** Returns a node without `limiter`, `status`, `save` and `lines`. The creation of its limiter fills these in. */
function createNode(address: string): ClusterNode {
  const node = { address, changes: [], messages: [], warnings: [], isDown: false, isAsleep: false };
  return node as unknown as ClusterNode;
}

/** Creates gossip that starts from the lines of a saved file, and gives the node its `save()` and `lines`. */
function withFile(node: ClusterNode, lines: readonly string[], options: GossipOptions): Gossip {
  let file: string[] | undefined;
  const save = (source: SavedLines) => {
    node.lines = source;
    node.save = () => {
      if (file === undefined || source.needsSnapshot) file = [...source.snapshot()];
      file.push(...source.changes());
      return [...file];
    };
    return [...lines];
  };
  const withoutFile = gossip(options);
  return wrapGossip({ open: (context) => unwrapGossip(withoutFile).open({ ...context, save }) });
}

/** Nodes, the network between them, and the time that passes. */
export class Cluster {
  readonly time: VirtualTime;
  readonly nodes: ClusterNode[] = [];
  readonly weather: Weather = {
    latencyUs: 500,
    loss: 0,
    repeats: 0,
    sides: [],
    blocks: () => false,
  };
  /** Addresses that all nodes get as members. */
  members: string[];
  /** Whether the transports report that a member does not list their node. */
  isRejected = false;
  /** Whether the transports report that a peer accepts connections. */
  isListening = (_address: string): boolean => false;
  /** Returns the members of one node. */
  membersOf = (_address: string): readonly string[] => this.members;

  /** The bytes of all sent messages, including the lost ones. */
  bytes = 0;
  /** The error with which a new node's transport fails to open; undefined if it can be opened. */
  openError: Error | undefined;
  /** Called for each sent message. */
  sent: ((from: string, to: string, message: Uint8Array) => void) | undefined;

  readonly #options: ClusterOptions;
  /** The work of each node that came due while it slept. */
  readonly #waiting = new WeakMap<ClusterNode, (() => void)[]>();
  readonly #receivers = new Map<string, (message: Uint8Array) => void>();

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.time = new VirtualTime(options.startUs ?? START_US);
    this.members = Array.from({ length: options.nodes }, (_, index) => `node-${index}`);
    for (let index = 0; index < options.nodes; index += 1) this.start(index);
  }

  /** Starts a node, with the lines of a file or an empty memory. */
  start(index: number, lines: readonly string[] = []): ClusterNode {
    const { policies, random, interval = "100ms", regionInterval, region, secret } = this.#options;
    const { maxBytes, maxMessageBytes } = this.#options;
    const node = createNode(`node-${index}`);

    let isClosed = false;
    const loop = this.#createNodeLoop(node, () => isClosed);
    const transport = this.#createTransport(node, () => {
      isClosed = true;
      node.isDown = true;
    });

    node.limiter = createLimiter({
      policies,
      coordination: "gossip",
      ...(region === undefined ? {} : { region: region(index) }),
      maxBytes,
      gossip: withFile(node, lines, {
        transport,
        interval,
        ...(regionInterval === undefined ? {} : { regionInterval }),
        secret: secret?.(index) ?? false,
        ...(maxMessageBytes === undefined ? {} : { maxMessageBytes }),
      }),
      clock: this.#createClock(index),
      internal: { timer: loop, scheduler: loop, random },
      telemetry: this.#createTelemetry(node),
    });

    this.nodes[index] = node;
    return node;
  }

  /** Returns the policies without their options for gossip, for one limiter that sees all requests. */
  localPolicies(): Record<string, PolicyOptions> {
    const entries = Object.entries(this.#options.policies).map(([name, options]) => {
      const {
        partition: _partition,
        regions: _regions,
        coordination: _coordination,
        ...rest
      } = options;
      const { maxOvershoot: _overshoot, minCredit: _credit, ...exact } = rest;
      return [name, exact] as const;
    });
    return Object.fromEntries(entries);
  }

  /** Lets some milliseconds pass. */
  async pass(milliseconds: number): Promise<void> {
    await this.time.runUntil(this.time.nowUs + 1_000 * milliseconds);
  }

  /** Sends `times` requests to a node at once. Returns the allowed units. */
  async ask(node: number, policy: string, key: string, times = 1, cost = 1): Promise<number> {
    let allowedUnits = 0;
    for (let time = 0; time < times; time += 1) {
      const { allowed } = await this.nodes[node]!.limiter.check({ policy, key, cost });
      if (allowed) allowedUnits += cost;
    }
    return allowedUnits;
  }

  /** Wakes a sleeping node. */
  wake(node: ClusterNode): void {
    node.isAsleep = false;
    for (const work of this.#waiting.get(node)!.splice(0)) work();
  }

  /** Ends a node without a message to the others. */
  kill(index: number): void {
    this.nodes[index]!.isDown = true;
  }

  /** Delivers bytes to a node, from an unknown sender. */
  deliver(to: string, message: Uint8Array): void {
    this.#receivers.get(to)?.(message);
  }

  /** Creates the timers of a node. Their work waits while it sleeps, and is dropped once it has ended. */
  #createNodeLoop(node: ClusterNode, isClosed: () => boolean) {
    const waiting: (() => void)[] = [];
    this.#waiting.set(node, waiting);
    return createLoop(this.time, (work) => {
      const workIfRunning = () => {
        if (!isClosed() && !node.isDown) work();
      };
      if (node.isAsleep) waiting.push(workIfRunning);
      else workIfRunning();
    });
  }

  #createTelemetry(node: ClusterNode): InternalTelemetry {
    return {
      ...this.#options.telemetry,
      gossipWatched: (status) => {
        node.status = status;
      },
      peerChanged: (change) => void node.changes.push(change),
      onWarning: ({ code }) => void node.warnings.push(code),
      gossiped: (message) => void node.messages.push(message),
    } as InternalTelemetry;
  }

  #createTransport(node: ClusterNode, close: () => void): GossipOptions["transport"] {
    const { address } = node;
    return {
      address,
      open: (receive) => {
        if (this.openError !== undefined) throw this.openError;
        this.#receivers.set(address, (message) => {
          if (!node.isDown && !node.isAsleep) receive(message);
        });
      },
      send: (to, message) => this.#send(address, to, message),
      isRejected: () => this.isRejected,
      isListening: (peer) => this.isListening(peer),
      knowsMembers: () => this.membersOf(address).length > 0,
      members: () => this.membersOf(address),
      close,
    };
  }

  #createClock(index: number) {
    const { skewUs, hasSteadyClock = true } = this.#options;
    const now = () => this.time.nowUs + (skewUs?.(index) ?? 0);
    const steady = () => this.time.nowUs - START_US + STEADY_OFFSET_US * index;
    return { now, ...(hasSteadyClock ? { steady } : {}) };
  }

  #send(from: string, to: string, message: Uint8Array): void {
    const { random } = this.#options;
    const { latencyUs, loss, repeats, sides, blocks } = this.weather;
    this.bytes += message.length;
    this.sent?.(from, to, message);

    const sideOf = (address: string) => sides.findIndex((side) => side.includes(address));
    if (blocks(from, to) || (sides.length > 0 && sideOf(from) !== sideOf(to))) return;

    const copies = random.next() < repeats ? 2 : 1;
    for (let copy = 0; copy < copies; copy += 1) {
      if (random.next() < loss) continue;
      const delayUs = Math.round(latencyUs * (0.5 + random.next()));
      this.time.at(this.time.nowUs + delayUs, () => this.#receivers.get(to)?.(message));
    }
  }
}
