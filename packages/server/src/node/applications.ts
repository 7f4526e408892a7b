// Follows the policies that applications define in their code, and publish in Redis.
//
// Applications share the log of run-time changes with the service. So every service must know which policies are
// "foreign", that is, defined by another program. Otherwise it would mistake their changes for those of a removed
// policy. Which names count as foreign depends on what we know:
//
// - before the first successful poll: all
// - after it: the published ones; but all for a dashboard without a file, which cannot know the policies of services
// - if the first polls all fail, and the service shows no applications: none
//
// Only a service with `applications: true` also shows the published policies.

import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import {
  type Follower,
  NO_POLICIES,
  PublicationReader,
  type PublishedPolicy,
} from "tidegate-control";
import { type Timers, withoutOverlap } from "tidegate-control/base";
import { listFirstNames } from "../base/words.ts";
import { ApplicationPoller, type View } from "./application-poller.ts";
import type { HistorySettings } from "./history/history-settings.ts";
import type { NodeSettings } from "./node-settings.ts";

const SHOWN_POLL_MS = 1_000;
const HIDDEN_POLL_MS = 5_000;
/** After this many failures at its start, a service that shows no applications assumes that there are none. */
const MAX_FAILURES_AT_START = 3;
/** A short failure is not worth reporting. */
const MAX_QUIET_FAILURES = 10;
const MAX_PROBLEMS = 20;

/** Returns a function that stops following. */
export function followApplications(
  redis: RedisCommands,
  settings: NodeSettings & HistorySettings,
  { control, timers }: { control: Follower; timers: Timers },
): () => void {
  const { history } = settings;
  const isShown = settings.applications ?? false;
  const view = isShown ? createShowingView(control) : createSilentView(control);
  const reader = new PublicationReader(redis, settings.redis.prefix, isShown ? history : {});
  const poller = new ApplicationPoller({ reader, view, control, history });

  // Until the first answer, any policy may be that of an application.
  control.policies.setPublished(new Map(), { isShown, isForeign: () => true });

  const poll = withoutOverlap(() => poller.poll());
  poll();
  return timers.every(isShown ? SHOWN_POLL_MS : HIDDEN_POLL_MS, poll);
}

/** Shows the published policies, and reports the problems with them. */
function createShowingView({ policies, problems }: Follower): View {
  return {
    checksDeployment: true,
    async update(published, readProblems) {
      const hasNoFile = policies.fileHash === NO_POLICIES;
      const isForeign = (name: string) => published.has(name) || hasNoFile;
      const rejected = await policies.setPublished(published, { isShown: true, isForeign });

      const differences = [...published]
        .filter(([, policy]) => policy.differs)
        .map(describeDifference);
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

/** Only learns which policies are foreign. */
function createSilentView({ policies }: Follower): View {
  return {
    checksDeployment: false,
    async update(published) {
      await policies.setPublished(published, {
        isShown: false,
        isForeign: (name) => published.has(name),
      });
    },
    fail({ failuresInRow, hasUpdated }) {
      if (hasUpdated || failuresInRow !== MAX_FAILURES_AT_START) return;
      policies.setPublished(new Map(), { isShown: false, isForeign: () => false });
    },
  };
}

function describeDifference([name, { applications }]: [string, PublishedPolicy]): string {
  return applications.length === 1
    ? `the processes of ${applications[0]} have different versions of \`${name}\` in their code, as during a ` +
        "deployment; each follows its own, and the newest is shown"
    : `${listFirstNames(applications)} define \`${name}\` differently, but share its counts and changes; ` +
        `showing the version from ${applications[0]}; rename one policy, or give each application its own prefix`;
}
