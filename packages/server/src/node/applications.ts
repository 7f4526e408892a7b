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
  PUBLISH_EVERY_MS,
  PublicationReader,
  type PublishedPolicy,
  type PublishedVersion,
} from "tidegate-control";
import { type Timers, withoutOverlap } from "tidegate-control/base";
import { listFirstNames } from "../base/words.ts";
import type { HistorySettings } from "./history/history-settings.ts";
import type { NodeSettings } from "./node-settings.ts";

/** A version has stopped if it has missed two heartbeats. */
const SILENCE_MS = 2.5 * PUBLISH_EVERY_MS;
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
  const isShown = settings.applications ?? false;
  const reader = new PublicationReader(
    redis,
    settings.redis.prefix,
    isShown ? settings.history : {},
  );
  const follower = new ApplicationFollower(reader, control, { isShown, history: settings.history });

  // Until the first answer, any policy may be that of an application.
  control.policies.setPublished(new Map(), { isShown, isForeign: () => true });

  const poll = withoutOverlap(() => follower.poll());
  poll();
  return timers.every(isShown ? SHOWN_POLL_MS : HIDDEN_POLL_MS, poll);
}

interface FollowOptions extends Pick<HistorySettings, "history"> {
  readonly isShown: boolean;
}

class ApplicationFollower {
  readonly #reader: PublicationReader;
  readonly #control: Follower;
  readonly #options: FollowOptions;
  /** The secret of the log of changes, which identifies the deployment. */
  #secret: string;
  /** The inputs of the last update, so that a poll without news does nothing. */
  #applied: { readonly fingerprint: string; readonly inForce: object } | undefined;
  /** Polls that have failed in a row. */
  #failures = 0;

  constructor(reader: PublicationReader, control: Follower, options: FollowOptions) {
    this.#reader = reader;
    this.#control = control;
    this.#options = options;
    this.#secret = control.changes.log.secret;
  }

  async poll(): Promise<void> {
    try {
      await this.#update();
    } catch (error) {
      this.#recordFailure(error);
    }
  }

  async #update(): Promise<void> {
    const { changes, policies } = this.#control;

    // The connection may lead to another deployment by now. Reading the log of changes shows that.
    if (this.#options.isShown && changes.log.home) await changes.catchUp();
    if (changes.guard.isForeign) return;
    if (this.#secret !== changes.log.secret) this.#reader.forgetVersions();
    this.#secret = changes.log.secret;

    const { versions, problems } = await this.#read();

    // The failures are a part of the fingerprint, so that a recovery clears their problem.
    const running = versions.map((version) => [version.digest, isRunning(version)]);
    const fingerprint = JSON.stringify([running, problems, this.#failures]);
    this.#failures = 0;

    // A reload changes `inForce`. It may have removed a policy of the file that hid a published one.
    const { inForce } = policies;
    if (fingerprint === this.#applied?.fingerprint && inForce === this.#applied.inForce) return;

    await this.#apply(mergePolicies(versions), problems);
    this.#applied = { fingerprint, inForce };
  }

  /** Returns the versions newest first. */
  async #read(): Promise<{ versions: PublishedVersion[]; problems: string[] }> {
    const { versions, unreadable, history: theirs } = await this.#reader.read();

    const ours = this.#options.history;
    const hashesAlike = ours.keys === "hashed" && fingerprintOf(ours.secret) === theirs.fingerprint;
    const cannotLookUpKeys = theirs.keys === "hashed" && !hashesAlike;

    return {
      versions: versions.toSorted((a, b) => b.startMs - a.startMs),
      problems: cannotLookUpKeys ? [...unreadable, HASHED_KEYS_PROBLEM] : unreadable,
    };
  }

  async #apply(
    published: Map<string, PublishedPolicy>,
    readProblems: readonly string[],
  ): Promise<void> {
    const { policies, problems } = this.#control;
    const { isShown } = this.#options;

    // For a dashboard without a file, any unknown policy may be that of a service.
    const hasNoFile = isShown && policies.fileHash === NO_POLICIES;
    const isForeign = (name: string) => published.has(name) || hasNoFile;
    const rejected = await policies.setPublished(published, { isShown, isForeign });
    if (!isShown) return;

    const differences = [...published].filter(([, code]) => code.differs).map(describeDifference);
    const all = [...readProblems, ...rejected, ...differences];
    problems.set("applications", all.slice(0, MAX_PROBLEMS));
  }

  #recordFailure(error: unknown): void {
    const { policies, problems } = this.#control;
    const { isShown } = this.#options;
    this.#failures += 1;

    if (!isShown && this.#applied === undefined && this.#failures === FAILURES_UNTIL_NONE) {
      policies.setPublished(new Map(), { isShown, isForeign: () => false });
    }

    const isOutageReported = problems.of("sync").length > 0;
    if (isShown && this.#failures > MAX_QUIET_FAILURES && !isOutageReported) {
      problems.set("applications", [`cannot read the applications: ${messageOf(error)}`]);
    }
  }
}

function isRunning({ silentMs }: PublishedVersion): boolean {
  return silentMs <= SILENCE_MS;
}

/** @param versions newest first. */
function mergePolicies(versions: readonly PublishedVersion[]): Map<string, PublishedPolicy> {
  const names = new Set(versions.flatMap(({ policies }) => Object.keys(policies)));
  const published = new Map<string, PublishedPolicy>();

  for (const name of names) {
    const owners = findOwners(versions.filter(({ policies }) => Object.hasOwn(policies, name)));
    const options = owners[0]!.policies[name]!;
    published.set(name, {
      options,
      applications: [...new Set(owners.map(({ application }) => application))],
      regions: [...new Set(owners.map(({ region = "" }) => region))],
      isRunning: owners.some(isRunning),
      differs: owners.some(({ policies }) => !isDeepStrictEqual(policies[name], options)),
      hasHashTag: owners.some(({ hasHashTag }) => hasHashTag),
      setsOverrides: owners.some(({ setsOverrides }) => setsOverrides.includes(name)),
    });
  }
  return published;
}

/**
 * Returns the versions that define a policy: those that are running. The policy stays after its last process, which may
 * be a job that runs again. It then belongs to the newest of the versions that stopped last.
 */
function findOwners(versions: readonly PublishedVersion[]): PublishedVersion[] {
  const running = versions.filter(isRunning);
  if (running.length > 0) return running;

  const minSilentMs = Math.min(...versions.map(({ silentMs }) => silentMs));
  return versions.filter(({ silentMs }) => silentMs <= minSilentMs + SILENCE_MS).slice(0, 1);
}

function describeDifference([name, { applications }]: [string, PublishedPolicy]): string {
  return applications.length === 1
    ? `the processes of ${applications[0]} have different versions of \`${name}\` in their code, as during a ` +
        "deployment; each follows its own, and the newest is shown"
    : `${listFirstNames(applications)} define \`${name}\` differently, but share its counts and changes; ` +
        `showing the version from ${applications[0]}; rename one policy, or give each application its own prefix`;
}
