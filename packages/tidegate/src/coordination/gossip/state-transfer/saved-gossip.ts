// Saves the counts of a node as lines of text. The file is treated as a peer: each line is a message with the registers
// that the earlier lines lack, and a page with the states of their keys, unless an earlier state includes them. So the
// lines up to any point are a consistent copy, with versions from which the peers can continue. Request ids and
// reservations are rows between these lines.

import { messageOf } from "../../../platform/message-of.ts";
import type { SteadyClock } from "../../../ports/clock.ts";
import type { SavedLines } from "../../../ports/gossip-context.ts";
import type { Command } from "../../../ports/store.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { SavedStore } from "../../../stores/rows/saved-store.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { CountedKey, NodeState, Register } from "../counts/register.ts";
import type { Replica } from "../replication/replica.ts";
import { ByteWriter } from "../wire/bytes.ts";
import { MessageWriter } from "../wire/message.ts";
import type { KeyStates, Listing } from "./key-states.ts";
import { type LineMark, loadLines, writeLine } from "./saved-lines.ts";
import type { StateTransfer } from "./state-transfer.ts";

export interface SavedGossipOptions {
  readonly replica: Replica;
  readonly states: KeyStates;
  readonly stateTransfer: StateTransfer;
  readonly clock: SteadyClock;
  readonly warn: (warning: Warning) => void;
}

/** The registers of one line. Their keys must fit one page. */
const DELTA_BYTES = 8_192;
const SNAPSHOT_KEYS = 1_000;
/** A save follows at most this many new writes for each write that was pending at its start, so that it ends. */
const LATER_WRITES = 2;

export class SavedGossip implements SavedLines {
  readonly #context: NodeContext;
  readonly #options: SavedGossipOptions;
  readonly #records: SavedStore;
  readonly #writer = new ByteWriter();
  /** The versions in the present file, and the highest ones in any file, by instance. */
  readonly #versions = new Map<string, number>();
  #saved = new Map<string, number>();
  /** `stateTransfer.pages` at the last check for misses. A miss is a change to the store that no saved register has. */
  #pages = 0;
  /** Whether there was a miss since the last snapshot began, and whether the lines so far have none. */
  #hasMissed = false;
  #isWhole = true;
  #lines = 0;
  /** The number of the present file. */
  #file = 1;

  constructor(context: NodeContext, options: SavedGossipOptions) {
    this.#context = context;
    this.#options = options;
    this.#records = new SavedStore({ clock: options.clock }, context.store);
  }

  /** Reads lines, and empties the list. Call it before the first message. */
  load(lines: string[]): void {
    if (lines.length === 0) return;
    const { replica } = this.#options;
    const rows = lines.filter((line) => line.startsWith("["));
    const messages = lines.splice(0).filter((line) => !line.startsWith("["));
    replica.start = "loading";
    let fault = loadLines(messages, this.#context, this.#options);
    replica.start = "loaded";
    const reader = this.#records.reader();
    for (const row of rows) {
      try {
        reader.read(row);
      } catch (error) {
        fault ??= messageOf(error);
      }
    }
    if (fault !== undefined) {
      const message =
        `Saved gossip counts were skipped, because another version of Tidegate wrote them (${fault}). They are ` +
        "lost unless a peer has them.";
      this.#options.warn({ code: "TIDEGATE_OTHER_VERSION", message });
    }
    for (const node of replica.listed()) {
      // A node that had left may have come back since, and must be waited for.
      node.hasLeft = false;
      this.#saved.set(node.instance, node.version);
    }
  }

  /** Call it with each command of this node. */
  recordCommand(command: Command): void {
    if (command.kind !== "take" || command.record) this.#records.recordCommand(command);
  }

  get needsSnapshot(): boolean {
    this.#findMisses();
    return (
      (this.#hasMissed && !this.#options.stateTransfer.isRunning) || this.#records.needsSnapshot
    );
  }

  *changes(): Generator<string, void> {
    const { replica } = this.#options;
    yield* this.#records.changes();
    // A busy key keeps moving to the end of its node's log, and loading can compact only after it has reached that end.
    // So save each log to its end, unless new writes arrive nearly as fast as they are saved.
    const savedOf = ({ instance }: NodeState) => this.#versions.get(instance) ?? 0;
    let due = replica.listed().map((node) => {
      const unsaved = node.version - Math.max(savedOf(node), node.lowWatermark);
      return { node, max: node.version + LATER_WRITES * unsaved };
    });
    const isDue = ({ node, max }: (typeof due)[number]) =>
      !node.isForgotten &&
      replica.find(node.instance) === node &&
      savedOf(node) < Math.min(node.version, max);
    while (due.some(isDue)) {
      const line = this.#line("next");
      due = due.filter(isDue);
      yield line;
    }
  }

  *snapshot(): Generator<string, void> {
    this.#findMisses();
    this.#hasMissed = false;
    this.#versions.clear();
    this.#file += 1;
    yield this.#line("first");
    yield* this.changes();
    for (const { policy, keys } of this.#options.states.list()) {
      for (let from = 0; from < keys.length; from += SNAPSHOT_KEYS)
        yield this.#line("next", [{ policy, keys: keys.slice(from, from + SNAPSHOT_KEYS) }]);
    }
    yield* this.#records.snapshot();
    this.#isWhole = !this.#hasMissed;
    yield this.#line("last");
  }

  /** Detects changes that the file has missed: pages of a state transfer, and registers compacted before a save. */
  #findMisses(): void {
    const { replica, stateTransfer } = this.#options;
    let isMissed = stateTransfer.pages !== this.#pages;
    const saved = new Map<string, number>();
    for (const { instance, lowWatermark, isForgotten } of replica.listed()) {
      const version = Math.max(this.#saved.get(instance) ?? 0, this.#versions.get(instance) ?? 0);
      isMissed ||= lowWatermark > version && !isForgotten;
      saved.set(instance, Math.max(lowWatermark, version));
    }
    this.#pages = stateTransfer.pages;
    this.#saved = saved;
    if (isMissed) {
      this.#hasMissed = true;
      this.#isWhole = false;
    }
  }

  /** Returns a line with the states of some keys, or else with the next registers. */
  #line(mark: LineMark, listing?: Listing): string {
    const { replica, states } = this.#options;
    const { steady, wall } = this.#context;
    const { own, forgottenAsOf } = replica;
    this.#findMisses();
    const hasAllCounts = replica.hasAllCounts && this.#isWhole;
    const header = { ...UNUSED, instance: own.instance, hasAllCounts };
    own.asOf = steady();
    const writer = new MessageWriter(this.#writer, header, steady(), DELTA_BYTES);
    writer.digest(replica.listed());
    const changed: CountedKey[] = [];
    const isNeeded = (_: unknown, register?: Register) => {
      if (register !== undefined && register.key.savedIn !== this.#file) {
        register.key.savedIn = this.#file;
        changed.push(register.key);
      }
      return listing === undefined;
    };
    replica.writeDeltas(writer, this.#versions, isNeeded, this.#versions);
    const head = { listing: 0, from: 0, wallUs: wall(), forgottenAsOf };
    const page = listing === undefined ? states.readCounted(changed) : states.read(listing);
    writer.page(head, page, Number.POSITIVE_INFINITY);
    return writeLine(this.#lines++, mark, writer.bytes);
  }
}

const UNUSED = {
  kind: "push",
  address: "",
  region: "",
  to: "",
  askedAddress: "",
  hasJoined: false,
  declinesPush: false,
  timestamp: 0,
  echo: 0,
  wanted: undefined,
} as const;
