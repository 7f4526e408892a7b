// The page of a policy: its traffic, its limits, its top keys and its overrides.

import { parseDuration } from "tidegate/internal/options";
import { DENIAL_WORDS, OUTAGE_EFFECTS } from "../../src/base/words.ts";
import type { RankedKey } from "../../src/node/history-resources.ts";
import type { ServiceStatus } from "../../src/node/reports/status-resources.ts";
import type { PolicyEntry } from "../../src/node/resources.ts";
import { Chart } from "../chart/chart.tsx";
import { type Line, outcomeLines } from "../chart/lines.ts";
import { FormButton } from "../components/form-button.tsx";
import { EventsCard, HistoryRange } from "../components/history.tsx";
import { Card, Facts, PageHead, type Tone } from "../components/layout.tsx";
import { Byline, ReachNotice } from "../components/origin.tsx";
import { TopKeys } from "../components/top-keys.tsx";
import { TrafficFigures } from "../components/traffic-figures.tsx";
import { formatDuration, plural } from "../format.ts";
import { editLimitsForm, type PolicySource, revertForm } from "../forms/policy-forms.tsx";
import { useMayChange, useService } from "../service.ts";
import { LIVE_CHART_MINUTES } from "../time-range.ts";
import { type TrafficReport, useTrafficReport } from "../traffic-report.ts";
import { OverridesCard } from "./overrides-card.tsx";

/** The colours of the limits in the chart of denials. They repeat if a policy has more limits. */
const LIMIT_TONES: Tone[] = ["bad", "violet", "warn", "good", "muted"];

export function PolicyPage({ query }: { query: URLSearchParams }) {
  const name = query.get("name") ?? "";
  const policy = useService().policies.find((entry) => entry.name === name);
  const report = useTrafficReport({ policy: name }, LIVE_CHART_MINUTES);

  if (policy === undefined) {
    return (
      <PageHead title="Unknown policy" note="The overview lists all policies that you may see." />
    );
  }

  const { history, perStep, caption, isPartial } = report;
  const traffic = report.traffic.filter((entry) => entry.policy === name);

  return (
    <>
      <PageHead title={name} note={`Coordination: ${policy.coordination} · ${caption}`} />
      <HistoryRange report={report} />
      <TrafficFigures className="figures tiles" traffic={traffic} isPartial={isPartial} />
      <div class="columns">
        <Card title="Requests" aside={`${perStep} · drag to zoom`}>
          <Chart title="Requests" history={history} lines={outcomeLines(history?.policies ?? [])} />
        </Card>
        <DenialsByLimit report={report} />
        <EventsCard report={report} />
      </div>
      <LimitsCard policy={policy} />
      <Rankings policy={name} report={report} />
      <OverridesCard key={name} policy={policy} />
    </>
  );
}

function DenialsByLimit({ report: { history, isLive, perStep } }: { report: TrafficReport }) {
  // The history was requested for this policy only.
  const { points = [], deniedBy = {} } = history?.policies[0] ?? {};
  const limits = Object.entries(deniedBy)
    .map(([name, total]) => ({ name, total, label: DENIAL_WORDS.get(name) ?? name }))
    .sort((a, b) => b.total - a.total);

  const lines = limits.map(
    ({ name, label }, index): Line => ({
      kind: "counts",
      label,
      tone: LIMIT_TONES[index % LIMIT_TONES.length]!,
      counts: points.map((point) => point.deniedBy[name] ?? 0),
    }),
  );
  const totals = limits.map(({ label, total }) => `${label}: ${plural(total, "denial")}`);

  return (
    <Card title="Denied by limit" aside={perStep}>
      <Chart title="Denials" history={history} lines={lines} />
      {/* A live chart covers more than the page's last minute, so its totals would contradict the figures. */}
      {!isLive && <p class="muted">{totals.join(" · ")}</p>}
    </Card>
  );
}

function LimitsCard({ policy }: { policy: PolicyEntry }) {
  const { revision, status } = useService();
  const mayChange = useMayChange(policy.name);
  const source = sourceOf(policy, status);
  const planFacts = Object.entries(policy.planSummaries ?? {}).map(([plan, summary]) => [
    `Plan ${plan}`,
    summary,
  ]);

  const buttons = (
    <>
      {policy.origin && (
        <FormButton form={revertForm(policy, revision, source)}>Revert to {source}</FormButton>
      )}
      <FormButton form={editLimitsForm(policy, revision)}>Edit limits</FormButton>
    </>
  );

  return (
    <Card title="Limits" aside={mayChange && buttons}>
      <div>
        <p class="lead">{policy.summary}</p>
        <Byline origin={policy.origin} code={policy.code} />
      </div>
      {policy.difference && (
        <p class="notice warn">
          Changed from the {source} until you revert: {policy.difference}
        </p>
      )}
      <ReachNotice code={policy.code} />
      {policy.planSummaries && <Facts of={Object.fromEntries(planFacts)} />}
      <BlockRule policy={policy} />
      <OutageRule policy={policy} />
      {policy.definition.shadow && (
        <p class="notice warn">Shadow mode: these limits deny nothing.</p>
      )}
    </Card>
  );
}

function BlockRule({ policy }: { policy: PolicyEntry }) {
  const { blockFor, shadow } = policy.definition;
  if (!blockFor || shadow) return null;

  return (
    <p class="muted">
      A denial blocks the key for {formatDuration(parseDuration("blockFor", blockFor))} (
      <code>blockFor</code>).
    </p>
  );
}

/** Shows what happens if Redis fails. The defaults of an application differ from those of the service. */
function OutageRule({ policy }: { policy: PolicyEntry }) {
  const { timeoutMs, onStoreFailure, definition } = policy;
  if (onStoreFailure === undefined || definition.shadow) return null;

  return (
    <p class="muted">
      If Redis does not answer within {timeoutMs} ms, this policy{" "}
      {OUTAGE_EFFECTS[onStoreFailure].singular} (<code>onStoreFailure: {onStoreFailure}</code>).
    </p>
  );
}

function sourceOf(policy: PolicyEntry, status: ServiceStatus): PolicySource {
  if (policy.code) return "code";
  return status.servesExamples ? "example" : "file";
}

function Rankings({ policy, report }: { policy: string; report: TrafficReport }) {
  const traffic = report.traffic.find((entry) => entry.policy === policy);
  const shadowDenied = traffic?.shadowDenied ?? 0;
  const toEntries = (keys: readonly RankedKey[] = []) =>
    keys.map((entry) => ({ ...entry, policy }));

  return (
    <div class="columns">
      <TopKeys
        title="Most denied"
        unit="denials"
        tone="bad"
        entries={toEntries(traffic?.mostDenied)}
        totalDenials={traffic?.denied}
        report={report}
      />
      {shadowDenied > 0 && (
        <TopKeys
          title="Shadow would deny"
          unit="requests"
          tone="warn"
          entries={toEntries(traffic?.mostShadowDenied)}
          totalDenials={shadowDenied}
          report={report}
        />
      )}
      <TopKeys
        title="Most used"
        unit="units"
        tone="accent"
        entries={toEntries(traffic?.mostUsed)}
        report={report}
      />
    </div>
  );
}
