// A key of a policy: its denials, its next decision, and the buttons that change it.

import { DENIAL_WORDS } from "../src/base/words.ts";
import type { Denial, Explanation } from "../src/node/resources.ts";
import { useResource } from "./api.ts";
import { Chart, outcomeLines } from "./chart.tsx";
import {
  Bar,
  Byline,
  Card,
  Facts,
  Key,
  Loading,
  PageHead,
  PolicyLink,
  ProblemNotice,
  Reach,
  withFields,
} from "./components.tsx";
import { duration, exact, linkTo, localTime, plural, withLocalTimes } from "./format.ts";
import { GrantButton, Grants } from "./grants.tsx";
import { CHART_MINUTES, Events, Range, useHistory } from "./history.tsx";
import { overrideForm, Release, removeOverrideForm } from "./key-forms.tsx";
import { currentRange, lastMinutes } from "./range.tsx";
import { useMayChange, useService, useTraffic } from "./service.ts";

export function KeyPage({ query }: { query: URLSearchParams }) {
  const { open, version } = useService();
  const mayChange = useMayChange();
  const id = query.get("id");
  const asked = [...query].filter(([name]) => ["policy", "key", "cost", "plan"].includes(name));
  const range = currentRange() ?? lastMinutes(CHART_MINUTES);
  const request = new URLSearchParams(id ? { id } : { ...Object.fromEntries(asked), ...range });
  const { data, problem } = useResource<Explanation>(`explain?${request}`, version);
  if (data === undefined) {
    return (
      <>
        <PageHead title="Key" />
        <Loading problem={problem} />
      </>
    );
  }

  const { policy, key, revision, override, denial, recent } = data;
  const limitName = recent?.limitName ?? (data.allowed ? undefined : data.limitName);
  const exceeded = data.limits.findIndex(({ name }) => name === limitName);
  const isOwn = override?.key === key;
  const base = override?.only ? [] : data.baseLimits;
  const plan = isOwn ? undefined : override?.plan;
  const draft = { policy, key, revision, exceeded, limits: data.definitions, base, plan };
  // The plan of a key stays below its other override.
  const existing = isOwn && (override.limits || !override.plan) ? override : undefined;

  const buttons = (
    <>
      <GrantButton explanation={data} />
      <button type="button" onClick={() => open(overrideForm({ ...draft, existing }))}>
        Override limits
      </button>
      {data.limitName !== "blocked" && (
        <button type="button" onClick={() => open(overrideForm({ ...draft, isBlock: true }))}>
          Block
        </button>
      )}
    </>
  );

  return (
    <>
      <PageHead
        title="Key"
        heading={<Key value={key} />}
        note={
          <>
            Key of the policy <PolicyLink name={policy} />
          </>
        }
      >
        <Release explanation={data} />
        {mayChange(policy) && buttons}
      </PageHead>
      <ProblemNotice problem={problem} />
      {data.code?.isRunning === false && <Reach code={data.code} />}
      <Answer explanation={data} />
      <KeyHistory explanation={data} />
      <div class="split">
        <div class="stack">
          {denial && <PastDenial denial={denial} />}
          <Card title="Limits" aside={data.plan && `plan ${data.plan}`}>
            <Usage outlook={data} />
          </Card>
          <Grants explanation={data} />
          <Override explanation={data} />
        </div>
        <Source explanation={data} />
      </div>
    </>
  );
}

function Answer({ explanation }: { explanation: Explanation }) {
  const {
    policy,
    key,
    allowed,
    summary,
    allowedAt,
    onlyHeld,
    recent,
    historyNote,
    source,
    isUnused,
  } = explanation;

  // A busy key alternates between allowed and denied, so a single decision can mislead.
  const denials = useTraffic(policy)?.mostDenied.find((entry) => entry.key === key)?.count;
  const lately = denials && `At least ${plural(denials, "denial")} in the last minute.`;
  const past = recent?.summary ?? lately;
  const tone =
    allowed === false ? "bad" : isUnused ? "accent" : past ? "warn" : allowed ? "good" : "accent";
  const waits = !allowed && allowedAt && !onlyHeld && source !== "fail-closed";

  return (
    <section class={`notice verdict ${tone}`}>
      <h2>{summary}</h2>
      {waits && <p>The wait ends on {localTime(allowedAt)}.</p>}
      {past && <p class="lead">{past}</p>}
      {recent && (
        <p>
          The first denial was on {localTime(recent.since)}. {recent.remedy}
        </p>
      )}
      {historyNote && <p>{historyNote}</p>}
    </section>
  );
}

function KeyHistory({ explanation }: { explanation: Explanation }) {
  const { policy, key, limits, definitions } = explanation;
  const past = useHistory({ policy, key }, CHART_MINUTES);
  const { history, perStep } = past;
  const range = <Range past={past} />;
  // Other nodes write their history some seconds after they report their traffic.
  const isTop = useTraffic(policy)?.mostDenied.some((entry) => entry.key === key) && past.isLive;
  if (!history?.key) {
    const isKept = history?.isOn && history.keys !== "off" && history.gaps.length === 0;
    const text =
      "This key has no history in this range: only the busiest and most denied keys are recorded. " +
      "It may still have been denied.";

    return (
      <>
        {range}
        {isKept && !isTop && <p class="notice accent">{text}</p>}
      </>
    );
  }

  // A key may take a whole daily quota in one step, so a limit is never spread over its window.
  const [lowest] = limits
    .flatMap(({ name, limit, windowMs }, index) => {
      if (windowMs === undefined) return [];

      const windows = history.stepMs / windowMs;
      const isBucket = definitions[index]?.algorithm.endsWith("bucket");

      return {
        label: isBucket ? `Limit “${name}”, burst + refill` : `Limit “${name}” now`,
        tone: "bad",
        values: Math.round(limit * (isBucket ? 1 + windows : Math.ceil(windows))),
        // A step of ten seconds may refill less than one unit.
        refill: isBucket ? Math.round(10 * limit * windows) / 10 : 0,
      };
    })
    .sort((first, second) => first.values - second.values);

  const taken = {
    label: "Taken",
    tone: "accent",
    values: history.key.points.map(({ units }) => units),
  };

  // A key that keeps sending has an empty bucket, and gets only the refill.
  const sustained = lowest?.refill
    ? [{ label: "Sustained rate", tone: "warn", values: lowest.refill }]
    : [];

  return (
    <>
      {range}
      <div class="columns">
        <Card title="Requests" aside={perStep}>
          <Chart title="Requests" history={history} lines={outcomeLines([history.key])} />
        </Card>
        <Card title="Units and limit" aside={perStep}>
          <Chart
            title="Units"
            history={history}
            lines={lowest ? [taken, lowest, ...sustained] : [taken]}
          />
        </Card>
        {!past.isLive && <Events past={past} />}
      </div>
    </>
  );
}

function Usage({ outlook: { limits, allowed, limitName, estimated } }: { outlook: Explanation }) {
  if (limits.length === 0) return <p class="empty">No counts are available for this key.</p>;

  const rows = limits.map(({ name, summary, limit, remaining, resetAfterMs }) => {
    const denies = !allowed && name === limitName;
    const amount = `${estimated ? "about " : ""}${exact(limit - remaining)} of ${exact(limit)} used`;

    return (
      <li key={name}>
        <div class="line">
          <strong>{name}</strong>
          {denies && <span class="badge bad">exceeded</span>}
          <span class="number">{amount}</span>
        </div>
        <Bar share={limit === 0 ? 0 : 1 - remaining / limit} tone={denies ? "bad" : "accent"} />
        <p class="muted">
          {summary}
          {resetAfterMs > 0 && ` · full again in ${duration(resetAfterMs)}`}
        </p>
      </li>
    );
  });

  return <ul class="rows">{rows}</ul>;
}

function Override({ explanation }: { explanation: Explanation }) {
  const { override, policy, revision } = explanation;
  const { open } = useService();
  const mayChange = useMayChange()(policy);
  if (override === undefined) return undefined;

  const { key, origin, summary } = override;
  const remove = () => open(removeOverrideForm({ policy, key, revision }, override));

  return (
    <Card
      title="Override"
      aside={
        mayChange &&
        origin && (
          <button type="button" onClick={remove}>
            Remove
          </button>
        )
      }
    >
      <div>
        <Key value={key} />
        <p class="lead">{withLocalTimes(summary)}</p>
        <Byline origin={origin} />
      </div>
    </Card>
  );
}

function PastDenial({ denial }: { denial: Denial }) {
  const reason = DENIAL_WORDS.get(`(${denial.source})`) ?? DENIAL_WORDS.get(denial.limitName);
  const left = `${denial.limitName}: ${exact(denial.remaining)} of ${exact(denial.limit)} left`;

  const facts = {
    Time: localTime(denial.at),
    ...(reason ? { Reason: reason } : { Limit: left }),
    "Retry after": denial.retryAfterMs === null ? "never" : duration(denial.retryAfterMs),
    Node: denial.node,
    Revision: denial.revision,
  };

  return (
    <Card title="The denial with this id">
      <Facts of={facts} />
    </Card>
  );
}

function Source({ explanation }: { explanation: Explanation }) {
  const { policy, key, cost, node, revision, fileHash, freshness } = explanation;
  const submit = (fields: FormData) => {
    location.hash = linkTo("key", { policy, key, cost: String(fields.get("cost")) });
  };
  const hash = explanation.code ? undefined : fileHash;

  return (
    <Card title="About this answer">
      <p>{withLocalTimes(freshness)}</p>
      <Facts of={{ Node: node, Revision: revision, "Policy hash": hash }} />
      <form class="line bottom" onSubmit={withFields(submit)}>
        <label class="grow">
          Cost of the request
          <input
            name="cost"
            required
            defaultValue={JSON.stringify(cost)}
            title='A number, or JSON: {"tokens": 1200}'
          />
        </label>
        <button type="submit">Apply</button>
      </form>
    </Card>
  );
}
