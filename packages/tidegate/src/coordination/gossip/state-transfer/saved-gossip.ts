// Saves the counts of a gossiping node as lines of text, so that they survive a restart.
//
// The file is treated as a peer. Each line is a gossip message with the registers (the nodes' running totals) that the
// earlier lines lack, and with the exact states of their keys. So the lines up to any point are a consistent copy, with
// versions from which the real peers can continue. saved-lines.ts has the format, and loads it.
//
// Request ids and reservations are not part of gossip. `SavedStore` saves them as JSON rows between these lines.

import { messageOf } from "../../../platform/message-of.ts";
import type { SteadyClock } from "../../../ports/clock.ts";
import type { SavedLines } from "../../../ports/gossip-context.ts";
import type { Command } from "../../../ports/store.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { SavedStore } from "../../../stores/rows/saved-store.ts";
import type { CountedKey } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import type { Replica, WrittenDelta } from "../replication/replica.ts";
import { ByteWriter } from "../wire/bytes.ts";
import { MessageWriter } from "../wire/message-writer.ts";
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

/** The size of the registers in one line. It is small enough for the states of their keys to fit one page. */
const DELTA_BYTES = 8_192;

const KEYS_PER_SNAPSHOT_LINE = 1_000;

/** A save follows at most this many new writes for each write that was pending at its start, so that it ends. */
const MAX_LATER_WRITES = 2;

/** The fields of a header that mean nothing in a file. */
const BLANK_HEADER = {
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

/** A node whose writes a save follows, and the version at which it stops at the latest. */
interface SaveGoal {
  readonly node: NodeState;
  readonly maxVersion: number;
}

export class SavedGossip implements SavedLines {
  readonly #context: NodeContext;
  readonly #options: SavedGossipOptions;
  readonly #rows: SavedStore;
  readonly #bytes = new ByteWriter();
  #nextSequence = 0;

  /** Each snapshot begins a new file. */
  #fileNumber = 1;
  /** The version of each instance in the present file. */
  readonly #fileVersions = new Map<string, number>();

  // A "miss" is a change to the store that no saved register shows. Only a new snapshot can repair it.
  /** By instance: the writes up to this version are in some file, or were already found missed. */
  #checkedVersions = new Map<string, number>();
  /** `stateTransfer.pagesApplied` at the last check. */
  #checkedPages = 0;
  #hasMissedSinceSnapshotBegan = false;
  /** Whether the lines so far have no miss. After one, it takes the end of a snapshot to make this true again. */
  #isWhole = true;

  constructor(context: NodeContext, options: SavedGossipOptions) {
    this.#context = context;
    this.#options = options;
    this.#rows = new SavedStore({ clock: options.clock }, context.store);
  }

  /** Reads saved lines, and empties the list to release their memory. Call it before the first message. */
  load(lines: string[]): void {
    if (lines.length === 0) return;
    const { replica, warn } = this.#options;
    const rows = lines.filter(isRow);
    const messages = lines.filter((line) => !isRow(line));
    lines.length = 0;

    replica.enterPhase("loading");
    const messageFault = loadLines(messages, this.#context, replica);
    replica.enterPhase("loaded");
    const rowFault = this.#loadRows(rows);

    const fault = messageFault ?? rowFault;
    if (fault !== undefined) {
      const message =
        `Saved gossip counts were skipped, because another version of Tidegate wrote them (${fault}). They are ` +
        "lost unless a peer has them.";
      warn({ code: "TIDEGATE_OTHER_VERSION", message });
    }

    for (const node of replica.listed()) {
      // A node that had left may have come back since, and must be waited for.
      node.hasLeft = false;
      this.#checkedVersions.set(node.instance, node.version);
    }
  }

  /** Call it with each command of this node. */
  recordCommand(command: Command): void {
    // A take without a record changes only counts, and the registers cover those.
    const changesOnlyCounts = command.kind === "take" && !command.record;
    if (!changesOnlyCounts) {
      this.#rows.recordCommand(command);
    }
  }

  get needsSnapshot(): boolean {
    this.#checkForMisses();
    // During a state transfer, the next page would outdate the snapshot at once.
    const canRepair = this.#hasMissedSinceSnapshotBegan && !this.#options.stateTransfer.isRunning;
    return canRepair || this.#rows.needsSnapshot;
  }

  *changes(): Generator<string, void> {
    yield* this.#rows.changes();

    // A busy key keeps moving to the end of its node's log, and loading can compact only after it has reached that end.
    // So save each log to its end, unless new writes arrive nearly as fast as they are saved.
    let goals = this.#options.replica.listed().map((node): SaveGoal => {
      const unsaved = node.version - Math.max(this.#fileVersionOf(node), node.lowWatermark);
      return { node, maxVersion: node.version + MAX_LATER_WRITES * unsaved };
    });

    // The store is in use between two lines, so a goal that was reached is dropped before new writes can reopen it.
    while (goals.some((goal) => this.#isOpen(goal))) {
      const line = this.#writeRegistersLine("next");
      goals = goals.filter((goal) => this.#isOpen(goal));
      yield line;
    }
  }

  *snapshot(): Generator<string, void> {
    this.#checkForMisses();
    this.#hasMissedSinceSnapshotBegan = false;
    this.#fileVersions.clear();
    this.#fileNumber += 1;

    yield this.#writeRegistersLine("first");
    yield* this.changes();

    for (const { policy, keys } of this.#options.states.list()) {
      for (let from = 0; from < keys.length; from += KEYS_PER_SNAPSHOT_LINE) {
        const chunk = keys.slice(from, from + KEYS_PER_SNAPSHOT_LINE);
        yield this.#writeStatesLine([{ policy, keys: chunk }]);
      }
    }
    yield* this.#rows.snapshot();

    this.#isWhole = !this.#hasMissedSinceSnapshotBegan;
    yield this.#writeRegistersLine("last");
  }

  /** Returns the reason why the first unreadable row was skipped, if there is one. */
  #loadRows(rows: readonly string[]): string | undefined {
    const reader = this.#rows.reader();
    let fault: string | undefined;
    for (const row of rows) {
      try {
        reader.read(row);
      } catch (error) {
        fault ??= messageOf(error);
      }
    }
    return fault;
  }

  #isOpen({ node, maxVersion }: SaveGoal): boolean {
    const isGone = node.isForgotten || this.#options.replica.find(node.instance) !== node;
    return !isGone && this.#fileVersionOf(node) < Math.min(node.version, maxVersion);
  }

  #fileVersionOf({ instance }: NodeState): number {
    return this.#fileVersions.get(instance) ?? 0;
  }

  /** There are two kinds of miss: a page of a state transfer, and a register that was removed before it was saved. */
  #checkForMisses(): void {
    const { replica, stateTransfer } = this.#options;
    let hasMissed = stateTransfer.pagesApplied !== this.#checkedPages;
    this.#checkedPages = stateTransfer.pagesApplied;

    const checked = new Map<string, number>();
    for (const node of replica.listed()) {
      const { instance, lowWatermark, isForgotten } = node;
      const saved = Math.max(this.#checkedVersions.get(instance) ?? 0, this.#fileVersionOf(node));
      hasMissed ||= lowWatermark > saved && !isForgotten;
      checked.set(instance, Math.max(lowWatermark, saved));
    }
    this.#checkedVersions = checked;

    if (hasMissed) {
      this.#hasMissedSinceSnapshotBegan = true;
      this.#isWhole = false;
    }
  }

  /** Returns a line with the next registers that the file lacks, and the states of their keys. */
  #writeRegistersLine(mark: LineMark): string {
    const { replica, states } = this.#options;
    const writer = this.#startMessage();

    const { deltas } = replica.writeDeltas(writer, this.#fileVersions);
    for (const { node, to } of deltas) {
      this.#fileVersions.set(node.instance, to);
    }

    const keys = this.#takeUnsavedKeys(deltas);
    writer.page(this.#createPageHead(), states.readCounted(keys), Number.POSITIVE_INFINITY);
    return this.#endLine(mark, writer);
  }

  /** Returns a line with the states of some keys, and no registers. */
  #writeStatesLine(listing: Listing): string {
    const states = this.#options.states.read(listing);
    const writer = this.#startMessage();
    writer.end();
    writer.page(this.#createPageHead(), states, Number.POSITIVE_INFINITY);
    return this.#endLine("next", writer);
  }

  /** Returns the keys of some deltas whose present state the file lacks, and marks them as saved. */
  #takeUnsavedKeys(deltas: readonly WrittenDelta[]): CountedKey[] {
    const keys: CountedKey[] = [];
    for (const { node, from, to } of deltas) {
      node.visitAfter(from, ({ key }, version) => {
        if (version > to) return false;

        if (!key.isSavedIn(this.#fileNumber)) {
          key.markSaved(this.#fileNumber);
          keys.push(key);
        }
        return true;
      });
    }
    return keys;
  }

  #startMessage(): MessageWriter {
    const { replica } = this.#options;
    const { steady } = this.#context;
    this.#checkForMisses();
    replica.markOwnCurrent(steady());

    const hasAllCounts = replica.catchUp.hasAllCounts && this.#isWhole;
    const header = { ...BLANK_HEADER, instance: replica.own.instance, hasAllCounts };
    const writer = new MessageWriter(this.#bytes, header, steady(), DELTA_BYTES);
    writer.digest(replica.listed());
    return writer;
  }

  /** Only a peer needs the id and the offset of a listing. */
  #createPageHead() {
    const { forgottenAsOf } = this.#options.replica;
    return { listing: 0, from: 0, wallUs: this.#context.wall(), forgottenAsOf };
  }

  #endLine(mark: LineMark, writer: MessageWriter): string {
    const line = writeLine(this.#nextSequence, mark, writer.bytes);
    this.#nextSequence += 1;
    return line;
  }
}

/** A row is a JSON array, and the line of a message begins with a digit. */
function isRow(line: string): boolean {
  return line.startsWith("[");
}
