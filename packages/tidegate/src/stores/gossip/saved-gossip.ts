// Saves the counts of a node as lines of text. The file is treated as a peer: each line is a message with the registers
// that the earlier lines lack, and a page with the states of their keys. So the lines up to any point are a consistent
// copy, with versions from which the peers can continue.

import type { SavedLines } from "../../ports/gossip-context.ts";
import { ByteWriter } from "./bytes.ts";
import type { Copier } from "./copier.ts";
import type { KeyStates, Listing } from "./key-states.ts";
import { type Header, MessageWriter } from "./message.ts";
import type { NodeContext } from "./node-context.ts";
import { timestampOf } from "./read-message.ts";
import type { Replica } from "./replica.ts";

export interface SavedGossipOptions {
  readonly replica: Replica;
  readonly states: KeyStates;
  readonly copier: Copier;
}

/** The registers of one line. Their keys must fit one page. */
const DELTA_BYTES = 8_192;
const SNAPSHOT_KEYS = 1_000;

/** The `listing` of a page marks the first and the last line of a snapshot. Its `from` is the number of the line. */
const MARKS = { none: 0, first: 1, last: 2 };

export class SavedGossip implements SavedLines {
  /** Whether saved lines are being read. Their pages count the units of their registers. */
  isLoading = false;
  readonly #context: NodeContext;
  readonly #options: SavedGossipOptions;
  readonly #writer = new ByteWriter();
  /** The versions in the present file, and the highest ones in any file, by instance. */
  #versions = new Map<string, number>();
  #saved = new Map<string, number>();
  /** `pages` of the copier at the last search for misses. */
  #pages = 0;
  /** How often the store was found changed without a saved register, and that number at two moments. */
  #misses = 0;
  #missesAtStart = 0;
  #missesSaved = 0;
  #lines = 0;

  constructor(context: NodeContext, options: SavedGossipOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Reads lines, and removes each one from the list. Call it before the first message. */
  load(lines: string[]): void {
    const { replica, states } = this.#options;
    const { wall, steady } = this.#context;
    this.isLoading = true;
    replica.isEmpty = lines.length === 0;
    let hasAllCounts = true;
    /** The last mark, and whether the lines have a whole snapshot, since the last line that is missing. */
    let [mark, isWhole, next] = [MARKS.none, replica.isEmpty, 0];
    for (lines.reverse(); lines.length > 0; ) {
      const bytes = Buffer.from(lines.pop()!, "base64");
      try {
        const writtenAt = steady() - Math.max(wall() - timestampOf(bytes), 0);
        const received = replica.receive(bytes, writtenAt, () => writtenAt);
        states.apply(received, { replaces: true, offsetUs: 0, writtenAt });
        const { listing, from } = received.page!;
        // Each run begins with line 0.
        if (from !== next && from > 0) [mark, isWhole] = [MARKS.none, false];
        isWhole ||= mark === MARKS.first && listing === MARKS.last;
        [mark, next] = [listing || mark, from + 1];
        hasAllCounts = received.header.hasAllCounts;
      } catch {
        // Another version of the layout. The peers may have the counts.
        isWhole = false;
      }
    }
    replica.lacksCounts = !(hasAllCounts && isWhole);
    this.isLoading = false;
    for (const node of replica.listed()) {
      // A node that had left may have come back since, and must be waited for.
      node.hasLeft = false;
      this.#saved.set(node.instance, node.version);
    }
  }

  get needsSnapshot(): boolean {
    this.#findMisses();
    return this.#misses > this.#missesAtStart && !this.#options.copier.isCopying;
  }

  *changes(): Generator<string, void> {
    const { replica } = this.#options;
    // Later writes wait for the next call, or a busy node would never finish.
    const due = replica.listed().map((node) => [node, node.version] as const);
    const isDue = ([node, version]: (typeof due)[number]) =>
      !node.isForgotten &&
      replica.find(node.instance) === node &&
      (this.#versions.get(node.instance) ?? 0) < version;
    while (due.some(isDue)) yield this.#line();
  }

  *snapshot(): Generator<string, void> {
    this.#findMisses();
    const misses = this.#misses;
    this.#missesAtStart = misses;
    this.#versions = new Map();
    yield this.#line(undefined, MARKS.first);
    yield* this.changes();
    for (const { policy, keys } of this.#options.states.list()) {
      for (let from = 0; from < keys.length; from += SNAPSHOT_KEYS)
        yield this.#line([{ policy, keys: keys.slice(from, from + SNAPSHOT_KEYS) }]);
    }
    this.#missesSaved = misses;
    yield this.#line(undefined, MARKS.last);
  }

  /** The store changes without a register by a copy from a peer. And a register may be folded before it is saved. */
  #findMisses(): void {
    const { replica, copier } = this.#options;
    const nodes = replica.listed().filter(({ isForgotten }) => !isForgotten);
    const isFolded = nodes.some(({ instance, floor }) => floor > (this.#saved.get(instance) ?? 0));
    if (isFolded || copier.pages !== this.#pages) this.#misses += 1;
    this.#pages = copier.pages;
    this.#saved = new Map(
      nodes.map(({ instance, floor }) => [
        instance,
        Math.max(floor, this.#saved.get(instance) ?? 0),
      ]),
    );
  }

  /** Returns a line with the states of some keys, or else with the next registers. */
  #line(listing?: Listing, mark = MARKS.none): string {
    const { replica, states } = this.#options;
    const { steady, wall } = this.#context;
    this.#findMisses();
    const { instance, address, region } = replica.own;
    const hasAllCounts = !replica.lacksCounts && this.#misses === this.#missesSaved;
    const header: Header = {
      ...UNUSED,
      instance,
      address,
      region,
      hasAllCounts,
      timestamp: Math.max(wall(), 0),
    };
    replica.own.asOf = steady();
    const writer = new MessageWriter(this.#writer, header, steady(), DELTA_BYTES);
    writer.digest(replica.listed());
    const changed = new Map<string, Set<string>>();
    for (const node of listing ? [] : replica.listed()) {
      const from = this.#versions.get(node.instance) ?? 0;
      if (writer.isFull || node.isForgotten || from >= node.version) continue;
      const to = writer.delta(node, from, ({ key: { policyName, name } }) => {
        (changed.get(policyName) ?? changed.set(policyName, new Set()).get(policyName)!).add(name);
        return true;
      });
      this.#versions.set(node.instance, to);
      this.#saved.set(node.instance, Math.max(to, this.#saved.get(node.instance) ?? 0));
    }
    writer.end(false);
    const keys =
      listing ?? Array.from(changed, ([policy, names]) => ({ policy, keys: [...names] }));
    writer.page(
      states.headAt({ listing: mark, from: this.#lines++ }),
      states.read(keys),
      Number.POSITIVE_INFINITY,
    );
    return Buffer.from(writer.bytes).toString("base64");
  }
}

const UNUSED = {
  kind: "push",
  to: "",
  askedAddress: "",
  hasJoined: false,
  declinesPush: false,
  echo: 0,
  wanted: undefined,
} as const;
