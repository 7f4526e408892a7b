// Reads the policies that applications publish in Redis, and passes them to a view when they have changed. Each process
// of an application publishes the version of its code, with the policies in it, and then sends heartbeats.
//
// A deployment is a group of nodes that share one log of changes in one Redis. An address may come to lead to another
// deployment, as when an operator points an SSH tunnel from staging to production. Its policies must not be mixed in.

import { isDeepStrictEqual } from "node:util";
import {
  type Follower,
  fingerprintOf,
  type PublicationReader,
  type PublishedPolicy,
  type PublishedVersion,
} from "tidegate-control";
import type { HistorySettings } from "./history/history-settings.ts";
import { isRunning, mergePolicies } from "./published-policies.ts";

/** What a service does with the results of its polls. */
export interface View {
  /** Whether each poll first makes sure that the connection still leads to the same deployment. */
  readonly checksDeployment: boolean;
  /** @param published the policies of all applications, by name. */
  update(published: Map<string, PublishedPolicy>, readProblems: readonly string[]): Promise<void>;
  fail(failure: PollFailure): void;
}

interface PollFailure {
  readonly error: unknown;
  readonly failuresInRow: number;
  /** Whether any update has succeeded so far. */
  readonly hasUpdated: boolean;
}

const HASHED_KEYS_PROBLEM =
  "the applications hash their keys in the history; to look one up here, set history.keys: hashed and their " +
  "TIDEGATE_HISTORY_SECRET";

interface PollerOptions extends Pick<HistorySettings, "history"> {
  readonly reader: PublicationReader;
  readonly view: View;
  readonly control: Follower;
}

/** What an update of the view depends on. It is compared by value. */
interface PollSummary {
  readonly versions: readonly { readonly digest: string; readonly isRunning: boolean }[];
  readonly problems: readonly string[];
  /** The failed polls just before this one. A recovery needs an update, which clears the problem that they caused. */
  readonly failuresBefore: number;
}

export class ApplicationPoller {
  readonly #options: PollerOptions;
  /** The deployment of the last poll. */
  #deploymentId: string;
  /** The inputs of the last update, so that a poll that finds the same does nothing. */
  #last: { readonly summary: PollSummary; readonly inForce: object } | undefined;
  #failuresInRow = 0;

  constructor(options: PollerOptions) {
    this.#options = options;
    this.#deploymentId = deploymentIdOf(options.control);
  }

  /** Calls must not overlap. Errors go to the view. */
  async poll(): Promise<void> {
    const { view, reader, control } = this.#options;
    const { changes } = control;
    try {
      // Reading the log of changes makes its guard notice a Redis other than the log's home.
      const hasHomeRedis = Boolean(changes.log.home);
      if (view.checksDeployment && hasHomeRedis) await changes.catchUp();
      const isOtherDeployment = changes.guard.isForeign;
      if (isOtherDeployment) return;

      // The reader caches the versions that it has read. Those of an earlier deployment must go.
      const deploymentId = deploymentIdOf(control);
      if (deploymentId !== this.#deploymentId) reader.forgetVersions();
      this.#deploymentId = deploymentId;

      await this.#updateView();
    } catch (error) {
      this.#failuresInRow += 1;
      view.fail({
        error,
        failuresInRow: this.#failuresInRow,
        hasUpdated: this.#last !== undefined,
      });
    }
  }

  async #updateView(): Promise<void> {
    const { view, control } = this.#options;
    const { versions, problems } = await this.#read();

    const summary: PollSummary = {
      versions: versions.map((version) => ({
        digest: version.digest,
        isRunning: isRunning(version),
      })),
      problems: [...problems],
      failuresBefore: this.#failuresInRow,
    };
    this.#failuresInRow = 0;

    // A reload changes `inForce`. It may have removed a policy of the file that hid a published one.
    const { inForce } = control.policies;
    if (inForce === this.#last?.inForce && isDeepStrictEqual(summary, this.#last.summary)) return;

    await view.update(mergePolicies(versions), problems);
    this.#last = { summary, inForce };
  }

  /** Returns the versions newest first. */
  async #read(): Promise<{ versions: PublishedVersion[]; problems: string[] }> {
    const { versions, unreadable, history: theirs } = await this.#options.reader.read();

    const ours = this.#options.history;
    const hashesAlike = ours.keys === "hashed" && fingerprintOf(ours.secret) === theirs.fingerprint;
    const cannotLookUpKeys = theirs.keys === "hashed" && !hashesAlike;

    return {
      versions: versions.toSorted((a, b) => b.startMs - a.startMs),
      problems: cannotLookUpKeys ? [...unreadable, HASHED_KEYS_PROBLEM] : unreadable,
    };
  }
}

/** Each log of changes has a random secret, so that also serves as its id. */
function deploymentIdOf({ changes }: Follower): string {
  return changes.log.secret;
}
