// The record of the units that a store may lack, which each export of usage names. It expires with the periods.
//
// With Redis, every process has an entry there, which its heartbeats renew and its goodbye removes. So an entry that
// stays behind is a possible loss, and nobody has to tell a crash from a partition. A service without Redis keeps the
// record in its database.

import { KEPT_DAYS } from "tidegate/internal/service";
import type { LossNews, StoredLosses } from "tidegate-control";
import { drawBytes } from "tidegate-control/base";
import { type Database, setMeta } from "../database/database.ts";

/** The row of the table `meta`. */
export const LOSSES_ROW = "losses";
const DAY_MS = 86_400_000;
export const KEEP_MS = KEPT_DAYS.year * DAY_MS;
/** A process that is cut off goes on serving. An export assumes that it may have done so for this long. */
export const CUT_OFF_MS = DAY_MS;
const MAX_OWN_LOSSES = 1_000;

/** All times are in milliseconds since 1970. */
export interface Loss {
  /** A process that has ended without a goodbye, or the units that a node has dropped. */
  readonly kind: "process" | "dropped";
  readonly node: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** Both only for dropped units. */
  readonly policy?: string;
  readonly units?: number;
}

export interface LossRecord {
  /** Since when the store has kept all periods. */
  readonly keptSinceMs: number;
  readonly losses: readonly Loss[];
}

interface SavedRecord extends LossRecord {
  readonly runningNode?: string | undefined;
}

/** The part of the record in Redis that one process writes. */
export class ProcessLosses {
  /** The name of the node, once it has one. */
  node = "";
  /** The entries of stopped processes whose backlogs this one has taken over. */
  readonly #predecessors = new Set<string>();
  /** By their text, until Redis has them. */
  readonly #unsent = new Map<string, Loss>();
  /** By policy: the dropped units of the latest day, which share one entry. */
  readonly #dropped = new Map<string | undefined, Loss>();
  /** The texts of such entries that a larger sum has replaced. */
  readonly #replaced = new Set<string>();
  /** Names cannot identify a process: every instance on Cloud Run is called "localhost". */
  readonly #id = drawBytes(8).toHex();
  #entry: string | undefined;
  /** Until Redis has the record of a move. A Redis that is emptied later must not get its date again. */
  #adopted: { readonly keptSinceMs: number; readonly onSent: () => void } | undefined;
  #succeedsName = false;

  /** Call it before the first heartbeat, unless the process decides no requests. */
  begin(name: string): void {
    this.node = name;
    this.#entry = `${name} ${this.#id}`;
    if (this.#succeedsName) this.#predecessors.add(name);
  }

  get hasUnsent(): boolean {
    return this.#unsent.size > 0;
  }

  addDropped(loss: Loss & { readonly units: number }): void {
    const earlier = this.#dropped.get(loss.policy);
    let sum: Loss = loss;
    if (earlier && Math.floor(earlier.toMs / DAY_MS) === Math.floor(loss.toMs / DAY_MS)) {
      this.#unsent.delete(this.#textOf(earlier));
      this.#replaced.add(this.#textOf(earlier));
      sum = {
        ...loss,
        units: earlier.units! + loss.units,
        fromMs: Math.min(earlier.fromMs, loss.fromMs),
        toMs: Math.max(earlier.toMs, loss.toMs),
      };
    }
    this.#dropped.set(loss.policy, sum);
    this.#unsent.set(this.#textOf(sum), sum);
  }

  #textOf(loss: Loss): string {
    return JSON.stringify({ ...loss, process: this.#id });
  }

  /** Takes over the record of a service whose counts have moved into Redis. */
  adopt({ keptSinceMs, losses }: LossRecord, onSent: () => void): void {
    this.#adopted = { keptSinceMs, onSent };
    for (const loss of losses) this.#unsent.set(this.#textOf(loss), loss);
  }

  /** A backlog that Tidegate 0.3 has saved lists no processes. Its entry is the bare name of this node. */
  succeedOwnName(): void {
    this.#succeedsName = true;
  }

  succeed(entries: readonly string[]): void {
    for (const entry of entries) this.#predecessors.add(entry);
  }

  /** The entries that a successor may remove. This process stays a possible loss if it has one to report. */
  listForSuccessor(): string[] {
    const own = this.#unsent.size === 0 ? this.#entry : undefined;
    return [...this.#predecessors, own ?? []].flat();
  }

  /** @param isDone whether the process stops, and owes nothing. */
  listNews({ isDone }: { readonly isDone: boolean }): LossNews {
    const unsent = [...this.#unsent].map(([text, { toMs }]) => ({ text, atMs: toMs }));
    const predecessors = [...this.#predecessors];
    const replaced = [...this.#replaced];
    const adopted = this.#adopted;
    const own = this.#entry === undefined ? [] : [this.#entry];
    return {
      keepMs: KEEP_MS,
      keptSinceMs: adopted?.keptSinceMs,
      added: isDone ? unsent : [...unsent, ...own.map((text) => ({ text }))],
      removed: [...predecessors, ...replaced, ...(isDone ? own : [])],
      confirm: () => {
        for (const { text } of unsent) this.#unsent.delete(text);
        for (const entry of predecessors) this.#predecessors.delete(entry);
        for (const text of replaced) this.#replaced.delete(text);
        if (adopted === undefined) return;

        this.#adopted = undefined;
        adopted.onSent();
      },
    };
  }
}

/** The entry of a process is its name and its id. Tidegate 0.3 has stored only the name. */
export function decodeLosses({ keptSinceMs, entries }: StoredLosses, nowMs: number): LossRecord {
  const losses = entries.map(({ text, atMs }): Loss => {
    if (text.startsWith("{")) return JSON.parse(text);
    return { kind: "process", node: text.split(" ")[0]!, fromMs: atMs, toMs: atMs };
  });
  return { keptSinceMs: keptSinceMs ?? nowMs, losses };
}

export async function readSavedLosses(database: Database, nowMs: number): Promise<LossRecord> {
  const saved = await database.readMeta<SavedRecord>(LOSSES_ROW).catch(() => undefined);
  if (saved === undefined) return { keptSinceMs: nowMs, losses: [] };

  const losses = saved.losses.filter(({ toMs }) => toMs > nowMs - KEEP_MS).slice(-MAX_OWN_LOSSES);
  if (saved.runningNode !== undefined) {
    const times = await database.readMeta<{ savedMs: number }>("times").catch(() => undefined);
    const fromMs = times?.savedMs ?? saved.keptSinceMs;
    losses.push({ kind: "process", node: saved.runningNode, fromMs, toMs: nowMs });
  }
  return { keptSinceMs: saved.keptSinceMs, losses };
}

/** Without `runningNode`, it is the goodbye. It never rejects, because the writer of counts reports a failing disk. */
export async function saveLosses(database: Database, record: SavedRecord): Promise<void> {
  await database.write(setMeta(LOSSES_ROW, record)).catch(() => undefined);
}
