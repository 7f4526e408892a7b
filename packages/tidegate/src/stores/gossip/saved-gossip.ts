// Saves the counts of a node as lines of text. The file is treated as a peer: each line is a message with the registers
// that the earlier lines lack, and a page with the states of their keys, unless an earlier state includes them. So the
// lines up to any point are a consistent copy, with versions from which the peers can continue. Request ids and
// reservations are rows between these lines.

import { messageOf } from "../../errors.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import type { SavedLines } from "../../ports/gossip-context.ts";
import type { Command } from "../../ports/store.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { SavedStore } from "../rows/saved-store.ts";
import { ByteWriter } from "./bytes.ts";
import type { Copier } from "./copier.ts";
import type { KeyStates, Listing } from "./key-states.ts";
import { MessageWriter } from "./message.ts";
import type { NodeContext } from "./node-context.ts";
import { readMessage } from "./read-message.ts";
import type { CountedKey, Register } from "./register.ts";
import type { ReceivedMessage, Replica } from "./replica.ts";

export interface SavedGossipOptions {
  readonly replica: Replica;
  readonly states: KeyStates;
  readonly copier: Copier;
  readonly clock: SteadyClock;
  readonly warn: (warning: Warning) => void;
}

/** The registers of one line. Their keys must fit one page. */
const DELTA_BYTES = 8_192;
const SNAPSHOT_KEYS = 1_000;

/** A line has its number in the run of its node, a mark, and the message. Marks show the ends of a snapshot. */
type LineMark = "first" | "next" | "last";

export class SavedGossip implements SavedLines {
  /** Whether saved lines are being read. Their pages count the units of their registers. */
  isLoading = false;
  readonly #context: NodeContext;
  readonly #options: SavedGossipOptions;
  readonly #records: SavedStore;
  readonly #writer = new ByteWriter();
  /** The versions in the present file, and the highest ones in any file, by instance. */
  readonly #versions = new Map<string, number>();
  #saved = new Map<string, number>();
  /** `pages` of the copier at the last search for misses: changes of the store without a saved register. */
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
    const { replica, states } = this.#options;
    const rows = this.#records.reader();
    this.isLoading = true;
    replica.isEmpty = lines.length === 0;
    let hasAllCounts = true;
    let fault: string | undefined;
    /** Whether a snapshot has begun, and whether one has ended, since the last line that is missing. */
    let [hasBegun, isWhole, next] = [false, replica.isEmpty, 0];
    // All registers come first, because a state may include those of later lines.
    const received = lines.map((line) => this.#readRegisters(line));
    for (const [index, line] of lines.splice(0).entries()) {
      try {
        if (line.startsWith("[")) {
          rows.read(line);
          continue;
        }
        const [number, mark] = line.split(" ", 2);
        const { header, page } = readMessage(bytesOf(line));
        states.apply({ ...received[index]!, page }, { replaces: true, offsetUs: 0 });
        hasAllCounts = header.hasAllCounts;
        if (Number(number) !== next && number !== "0") [hasBegun, isWhole] = [false, false];
        hasBegun ||= mark === "first";
        isWhole ||= hasBegun && mark === "last";
        next = Number(number) + 1;
      } catch (error) {
        fault ??= messageOf(error);
        isWhole = false;
      }
    }
    if (fault !== undefined) {
      const message =
        `Saved counts of gossip are skipped, because another version of Tidegate wrote them (${fault}). ` +
        "They are lost unless a peer has them.";
      this.#options.warn({ code: "TIDEGATE_OTHER_VERSION", message });
    }
    replica.lacksCounts = !(hasAllCounts && isWhole);
    this.isLoading = false;
    for (const node of replica.listed()) {
      // A node that had left may have come back since, and must be waited for.
      node.hasLeft = false;
      this.#saved.set(node.instance, node.version);
    }
  }

  /** Returns undefined for rows, and for a line that cannot be read. load() reports that. */
  #readRegisters(line: string): ReceivedMessage | undefined {
    if (line.startsWith("[")) return undefined;
    const { replica } = this.#options;
    const { wall, steady } = this.#context;
    try {
      const message = readMessage(bytesOf(line), { skipsStates: true });
      const writtenAt = steady() - Math.max(wall() - message.page!.date, 0);
      const received = replica.receive(message, writtenAt, writtenAt);
      replica.adoptForgotten(message.page!, writtenAt);
      return received;
    } catch {
      return undefined;
    }
  }

  /** Call it with each command of this node. */
  note(command: Command): void {
    if (command.kind !== "take" || command.record) this.#records.note(command);
  }

  get needsSnapshot(): boolean {
    this.#findMisses();
    return (this.#hasMissed && !this.#options.copier.isCopying) || this.#records.needsSnapshot;
  }

  *changes(): Generator<string, void> {
    const { replica } = this.#options;
    yield* this.#records.changes();
    // Later writes wait for the next call, or a busy node would never finish.
    const due = replica.listed().map((node) => [node, node.version] as const);
    const isDue = ([node, version]: (typeof due)[number]) =>
      !node.isForgotten &&
      replica.find(node.instance) === node &&
      (this.#versions.get(node.instance) ?? 0) < version;
    while (due.some(isDue)) yield this.#line("next");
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

  /** The store changes without a register by a copy from a peer. And a register may be folded before it is saved. */
  #findMisses(): void {
    const { replica, copier } = this.#options;
    let isMissed = copier.pages !== this.#pages;
    const saved = new Map<string, number>();
    for (const { instance, floor, isForgotten } of replica.listed()) {
      const version = Math.max(this.#saved.get(instance) ?? 0, this.#versions.get(instance) ?? 0);
      isMissed ||= floor > version && !isForgotten;
      saved.set(instance, Math.max(floor, version));
    }
    [this.#pages, this.#saved] = [copier.pages, saved];
    if (isMissed) [this.#hasMissed, this.#isWhole] = [true, false];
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
    const head = { listing: 0, from: 0, date: wall(), forgottenAsOf };
    const page = listing === undefined ? states.readCounted(changed) : states.read(listing);
    writer.page(head, page, Number.POSITIVE_INFINITY);
    return `${this.#lines++} ${mark} ${Buffer.from(writer.bytes).toString("base64")}`;
  }
}

function bytesOf(line: string): Uint8Array {
  return Buffer.from(line.split(" ", 3)[2]!, "base64");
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
