// Follows the policies that applications publish in Redis. Each process of an application publishes the version of its
// code, with the policies in it, and then sends heartbeats.
//
// Every service follows them, so that it does not mistake their changes for those of a removed policy. Only a service
// with `applications: true` also shows them.

import { isDeepStrictEqual } from "node:util";
import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import {
  type Follower,
  fingerprintOf,
  NO_POLICIES,
  PublicationReader,
  type PublishedPolicy,
  type PublishedVersion,
} from "tidegate-control";
import { type Timers, withoutOverlap } from "tidegate-control/base";
import { listFirstNames } from "../base/words.ts";
import type { HistorySettings } from "./history/history-settings.ts";
import type { NodeSettings } from "./node-settings.ts";
import { isRunning, mergePolicies } from "./published-policies.ts";

const SHOWN_POLL_MS = 1_000;
const HIDDEN_POLL_MS = 5_000;
/** After this many failures at its start, a service that shows no applications assumes that there are none. */
const FAILURES_UNTIL_NONE = 3;
/** A short failure is not worth reporting. */
const MAX_QUIET_FAILURES = 10;
const MAX_PROBLEMS = 20;

const HASHED_KEYS_PROBLEM =
  "the applications hash their keys in the history; to look one up here, set history.keys: hashed and their " +
  "TIDEGATE_HISTORY_SECRET";

/** Returns a function that stops following. */
export function followApplications(
  redis: RedisCommands,
  settings: NodeSettings & HistorySettings,
  { control, timers }: { control: Follower; timers: Timers },
): () => void {
  const { history } = settings;
  const isShown = settings.applications ?? false;
  const view = isShown ? shownView(control) : hiddenView(control);
  const reader = new PublicationReader(redis, settings.redis.prefix, isShown ? history : {});
  const poller = new ApplicationPoller({ reader, view, control, history });

  // Until the first answer, any policy may be that of an application.
  control.policies.setPublished(new Map(), { isShown, isForeign: () => true });

  const poll = withoutOverlap(() => poller.poll());
  poll();
  return timers.every(view.pollMs, poll);
}

/** What a service does with the results of its polls. */
interface View {
  readonly pollMs: number;
  /** Whether each poll first makes sure that the connection still leads to the same deployment. */
  readonly checksDeployment: boolean;
  update(published: Map<string, PublishedPolicy>, readProblems: readonly string[]): Promise<void>;
  fail(failure: { error: unknown; failuresInRow: number; hasUpdated: boolean }): void;
}

/** Shows the published policies, and reports the problems with them. */
function shownView({ policies, problems }: Follower): View {
  return {
    pollMs: SHOWN_POLL_MS,
    checksDeployment: true,
    async update(published, readProblems) {
      // For a dashboard without a file, any unknown policy may be that of a service.
      const hasNoFile = policies.fileHash === NO_POLICIES;
      const isForeign = (name: string) => published.has(name) || hasNoFile;
      const rejected = await policies.setPublished(published, { isShown: true, isForeign });

      const differences = [...published].filter(([, code]) => code.differs).map(describeDifference);
      const all = [...readProblems, ...rejected, ...differences];
      problems.set("applications", all.slice(0, MAX_PROBLEMS));
    },
    fail({ error, failuresInRow }) {
      const isOutageReported = problems.of("sync").length > 0;
      if (failuresInRow <= MAX_QUIET_FAILURES || isOutageReported) return;
      problems.set("applications", [`cannot read the applications: ${messageOf(error)}`]);
    },
  };
}

/** Only learns which policies are foreign, that is, belong to an application. */
function hiddenView({ policies }: Follower): View {
  return {
    pollMs: HIDDEN_POLL_MS,
    checksDeployment: false,
    async update(published) {
      await policies.setPublished(published, {
        isShown: false,
        isForeign: (name) => published.has(name),
      });
    },
    fail({ failuresInRow, hasUpdated }) {
      if (hasUpdated || failuresInRow !== FAILURES_UNTIL_NONE) return;
      policies.setPublished(new Map(), { isShown: false, isForeign: () => false });
    },
  };
}

interface PollerOptions extends Pick<HistorySettings, "history"> {
  readonly reader: PublicationReader;
  readonly view: View;
  readonly control: Follower;
}

/** Reads the publications, and updates the view when there is news. */
class ApplicationPoller {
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

  async poll(): Promise<void> {
    const { view, reader, control } = this.#options;
    const { changes } = control;
    try {
      // The connection may lead to another deployment by now. Reading the log of changes shows that.
      if (view.checksDeployment && changes.log.home) await changes.catchUp();
      const isOtherDeployment = changes.guard.isForeign;
      if (isOtherDeployment) return;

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

function describeDifference([name, { applications }]: [string, PublishedPolicy]): string {
  return applications.length === 1
    ? `the processes of ${applications[0]} have different versions of \`${name}\` in their code, as during a ` +
        "deployment; each follows its own, and the newest is shown"
    : `${listFirstNames(applications)} define \`${name}\` differently, but share its counts and changes; ` +
        `showing the version from ${applications[0]}; rename one policy, or give each application its own prefix`;
}
