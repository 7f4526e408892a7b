// A policy: its limits, its traffic, its top keys and its overrides.

import { DENIAL_WORDS } from "../src/base/words.ts";
import type { OverrideEntry, OverridePage, PolicyEntry } from "../src/node/resources.ts";
import { Chart, outcomeLines } from "./chart.tsx";
import {
  Byline,
  Card,
  Facts,
  KeyLink,
  Loading,
  PageHead,
  Reach,
  trafficFacts,
  useSearch,
} from "./components.tsx";
import { plural, withLocalTimes } from "./format.ts";
import { CHART_MINUTES, Events, type Past, Range, useHistory } from "./history.tsx";
import { overrideForm, removeOverrideForm } from "./key-forms.tsx";
import { policyForms } from "./policy-forms.tsx";
import { useMayChange, useService } from "./service.ts";
import { TopKeys } from "./top-keys.tsx";

export function PolicyPage({ query }: { query: URLSearchParams }) {
  const name = query.get("name") ?? "";
  const policy = useService().policies.find((entry) => entry.name === name);
  const past = useHistory({ policy: name }, CHART_MINUTES);
  const traffic = past.traffic.find((one) => one.policy === name);
  if (policy === undefined) {
    return (
      <PageHead title="Unknown policy" note="The overview lists all policies that you may see." />
    );
  }

  const shadowKeys = (
    <TopKeys
      title="Shadow would deny"
      unit="requests"
      tone="warn"
      policy={name}
      keys={traffic?.mostShadowDenied}
      total={traffic?.shadowDenied}
      isHashed={past.isHashed}
    />
  );

  return (
    <>
      <PageHead title={name} note={`Coordination: ${policy.coordination} · ${past.note}`} />
      <Range past={past} />
      <Facts kind="figures tiles" of={trafficFacts([traffic], past.isPartial)} />
      <div class="columns">
        <Charts past={past} />
        <Events past={past} />
      </div>
      <Limits policy={policy} />
      <div class="columns">
        <TopKeys
          title="Most denied"
          unit="denials"
          tone="bad"
          policy={name}
          keys={traffic?.mostDenied}
          total={traffic?.denied}
          isHashed={past.isHashed}
        />
        {traffic?.shadowDenied ? shadowKeys : undefined}
        <TopKeys
          title="Most used"
          unit="units"
          tone="accent"
          policy={name}
          keys={traffic?.mostUsed}
          isHashed={past.isHashed}
        />
      </div>
      <Overrides key={policy.name} policy={policy} />
    </>
  );
}

function Limits({ policy }: { policy: PolicyEntry }) {
  const { open, revision, status } = useService();
  const source = policy.code ? "code" : status.servesExamples ? "example" : "file";
  const { edit, revert } = policyForms(policy, revision, source);

  const buttons = (
    <>
      {policy.origin && (
        <button type="button" onClick={() => open(revert)}>
          Revert to {source}
        </button>
      )}
      <button type="button" onClick={() => open(edit)}>
        Edit limits
      </button>
    </>
  );

  const plans = Object.entries(policy.planSummaries ?? {}).map(([plan, limits]) => [
    `Plan ${plan}`,
    limits,
  ]);

  return (
    <Card title="Limits" aside={useMayChange()(policy.name) && buttons}>
      <div>
        <p class="lead">{policy.summary}</p>
        <Byline origin={policy.origin} code={policy.code} />
      </div>
      {policy.difference && (
        <p class="notice warn">
          Changed from the {source} until you revert: {policy.difference}
        </p>
      )}
      <Reach code={policy.code} />
      {policy.planSummaries && <Facts of={Object.fromEntries(plans)} />}
      {policy.definition.shadow && (
        <p class="notice warn">Shadow mode: these limits deny nothing.</p>
      )}
    </Card>
  );
}

const TONES = ["bad", "violet", "warn", "good", "muted"];

function Charts({ past: { history, perStep } }: { past: Past }) {
  const { points = [], deniedBy = {} } = history?.policies[0] ?? {};
  const limits = Object.entries(deniedBy).sort((first, second) => second[1] - first[1]);

  const lines = limits.map(([name], index) => ({
    label: DENIAL_WORDS.get(name) ?? name,
    tone: TONES[index % TONES.length]!,
    values: points.map((point) => point.deniedBy[name] ?? 0),
  }));

  const totals = limits.map(
    ([, count], index) => `${lines[index]?.label}: ${plural(count, "denial")}`,
  );

  return (
    <>
      <Card title="Requests" aside={`${perStep} · drag to zoom`}>
        <Chart title="Requests" history={history} lines={outcomeLines(history?.policies ?? [])} />
      </Card>
      <Card title="Denied by limit" aside={perStep}>
        <Chart title="Denials" history={history} lines={lines} />
        <p class="muted">{totals.join(" · ")}</p>
      </Card>
    </>
  );
}

function Overrides({ policy: { name, baseLimits, overrideCount } }: { policy: PolicyEntry }) {
  const { open, version, revision: latest } = useService();

  const { data, problem, field, rows } = useSearch<OverridePage>(
    `policies/${name}/overrides`,
    version,
    "Filter overrides",
  );

  const mayChange = useMayChange()(name);
  const revision = data?.revision ?? latest;
  const standard = baseLimits[""] ?? [];
  const draft = { policy: name, revision, limits: standard, base: standard };

  const row = (existing: OverrideEntry) => {
    const { key, origin, summary, plan } = existing;
    const base = existing.limits ? [] : (baseLimits[plan ?? ""] ?? standard);
    const limits = existing.limits ?? base;
    const remove = () => open(removeOverrideForm({ ...draft, key }, existing));

    return (
      <li key={key} class="entry">
        <div>
          <KeyLink policy={name} value={key} />
          <p>{withLocalTimes(summary)}</p>
          <Byline origin={origin} />
        </div>
        {mayChange && (
          <div class="actions">
            {origin && (
              <button type="button" onClick={remove}>
                Remove
              </button>
            )}
            <button
              type="button"
              onClick={() => open(overrideForm({ ...draft, key, limits, base, existing }))}
            >
              Edit
            </button>
          </div>
        )}
      </li>
    );
  };

  const aside = (
    <>
      {overrideCount > 0 && field}
      {mayChange && (
        <button type="button" onClick={() => open(overrideForm(draft))}>
          Add override
        </button>
      )}
    </>
  );

  return (
    <Card title="Overrides" aside={aside}>
      {data ? rows(data.overrides.map(row), "No overrides found.") : <Loading problem={problem} />}
    </Card>
  );
}
