// The file in which a node with gossip saves its counts, as a service does. It outlasts the node's limiters.

import type { Gossip } from "tidegate/gossip";
import { type GossipProtocol, unwrapGossip, wrapGossip } from "tidegate/internal";
import type { SavedLines } from "tidegate/internal/service";

export const SAVE_EVERY_MS = 500;
/** A service begins a new file when the old one has grown. Here, that happens after this many saves. */
const SAVES_IN_FILE = 200;

export class SimulatedFile {
  #lines: string[] = [];
  /** The counts of the limiter that was started last. */
  #source: SavedLines | undefined;
  #saves = 0;

  /** Returns a gossip that loads this file at its start, and saves to it from then on. */
  attach(gossip: Gossip): Gossip {
    const load = (source: SavedLines) => {
      this.#source = source;
      this.#saves = 0;
      return [...this.#lines];
    };
    const open: GossipProtocol["open"] = (context) => {
      const saveLater = () =>
        context.timer.after(SAVE_EVERY_MS, () => {
          this.save();
          saveLater();
        });
      saveLater();
      return unwrapGossip(gossip).open({ ...context, save: load });
    };
    return wrapGossip({ open });
  }

  save(): void {
    const source = this.#source!;
    const beginsNewFile = this.#saves % SAVES_IN_FILE === 0 || source.needsSnapshot;
    this.#saves += 1;
    if (beginsNewFile) this.#lines = [...source.snapshot()];
    this.#lines.push(...source.changes());
  }

  erase(): void {
    this.#lines = [];
  }
}
