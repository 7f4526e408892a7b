// Reads the policies that applications publish in Redis, and passes them to a view when there is news. Each process of
// an application publishes the version of its code, with the policies in it, and then sends heartbeats.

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

export class ApplicationPoller {
  readonly #options: PollerOptions;
  /** The secret of the log of changes, which identifies the deployment. */
  #secret: string;
  /** The inputs of the last update, so that a poll without news does nothing. */
  #last: { readonly news: object; readonly inForce: object } | undefined;
  #failuresInRow = 0;

  constructor(options: PollerOptions) {
    this.#options = options;
    this.#secret = options.control.changes.log.secret;
  }

  /** Calls must not overlap. Errors go to the view. */
  async poll(): Promise<void> {
    const { view, reader, control } = this.#options;
    const { changes } = control;
    try {
      // Behind a tunnel, the same address may lead to another Redis by now. Reading the log of changes shows that.
      if (view.checksDeployment && changes.log.home) await changes.catchUp();
      const isOtherDeployment = changes.guard.isForeign;
      if (isOtherDeployment) return;

      // The reader caches the versions that it has read. Those of an earlier deployment must go.
      if (this.#secret !== changes.log.secret) reader.forgetVersions();
      this.#secret = changes.log.secret;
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

    const news = {
      versions: versions.map((version) => [version.digest, isRunning(version)]),
      problems: [...problems],
      // A recovery is news too, because the update clears the problem that the failures have caused.
      recoveredFailures: this.#failuresInRow,
    };
    this.#failuresInRow = 0;

    // A reload changes `inForce`. It may have removed a policy of the file that hid a published one.
    const { inForce } = control.policies;
    if (inForce === this.#last?.inForce && isDeepStrictEqual(news, this.#last.news)) return;

    await view.update(mergePolicies(versions), problems);
    this.#last = { news, inForce };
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
