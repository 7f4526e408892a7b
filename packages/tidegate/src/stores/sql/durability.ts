// Decides which writes must survive a crash of the database, and warns if counts are at risk or lost. A commit that
// waits for the disk is slow. That is worth it for a monthly quota, but not for a count that expires within minutes.

import { DAY_US } from "../../platform/time-units.ts";
import type { Policy } from "../../policy/policy.ts";
import { isPlainTake } from "../../ports/parts.ts";
import type { Part } from "../../ports/store.ts";
import type { Warning } from "../../ports/telemetry.ts";
import type { RowCall } from "../rows/row-calls.ts";
import type { RowDatabase } from "./row-database.ts";

/**
 * Whether the commit of a call must wait for the disk. All calls must, except plain checks and takes whose policies
 * have only windows of less than a day, and start no blocks.
 *
 * Such a check may rewrite a row that also has lasting data, such as a block. That data is safe: its own commit has
 * reached the disk, so a crash can lose only the checks that came after it.
 */
export function mustOutlastCrash(call: RowCall): boolean {
  if (call.kind === "decide") return mayWriteLastingData(call.part);
  if (call.kind === "take" && isPlainTake(call)) return call.parts.some(mayWriteLastingData);
  return true;
}

function mayWriteLastingData({ policy }: Part): boolean {
  return hasLongWindow(policy) || policy.blockUs > 0;
}

function hasLongWindow({ limits }: Policy): boolean {
  return limits.some(({ windowUs }) => windowUs >= DAY_US);
}

/** The warnings about the durability of one database. */
export class DurabilityWarnings {
  readonly #database: RowDatabase;
  readonly #warn: (warning: Warning) => void;
  /** The name of the first policy with a window of a day or more. */
  #longPolicy: string | undefined;
  #hasWarnedOfRisk = false;

  constructor(database: RowDatabase, warn: (warning: Warning) => void) {
    this.#database = database;
    this.#warn = warn;
  }

  /** Remembers a policy with a long quota, so that warnIfNotPersistent() can name it. */
  notePolicy(policy: Policy): void {
    if (hasLongWindow(policy)) this.#longPolicy ??= policy.name;
  }

  /** Warns once if there is a long quota, and the database is configured so that a crash can lose it. */
  warnIfNotPersistent(): void {
    const { name, persistenceRemedy } = this.#database;
    const isAtRisk = persistenceRemedy !== undefined && this.#longPolicy !== undefined;
    if (!isAtRisk || this.#hasWarnedOfRisk) return;
    this.#hasWarnedOfRisk = true;

    const risk = `The counts of policy ${this.#longPolicy} last a day or more, but ${name} can lose them in a crash`;
    this.#warn({
      code: "TIDEGATE_STORE_NOT_PERSISTENT",
      message: `${risk}. ${persistenceRemedy}.`,
    });
  }

  warnOfLoss(): void {
    const message =
      `${this.#database.name} has lost counts: they were deleted, a backup was restored, or a lagging standby ` +
      "took over. The affected keys start again with their full limit.";
    this.#warn({ code: "TIDEGATE_STORE_LOST_DATA", message });
  }
}
