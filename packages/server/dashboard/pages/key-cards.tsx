// The cards on the page of a key. Each shows one section of the service's explanation of that key.

import { DENIAL_WORDS } from "../../src/base/words.ts";
import type { Denial, Explanation } from "../../src/node/reports/explanation-resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { withFields } from "../components/form-events.ts";
import { Bar, Card, Facts } from "../components/layout.tsx";
import { Byline } from "../components/origin.tsx";
import { TextField } from "../components/text-field.tsx";
import { formatDuration, formatExact, formatTime, withLocalTimes } from "../format.ts";
import { undoForm } from "../forms/undo-form.tsx";
import { linkTo } from "../routes.ts";
import { useMayChange } from "../service.ts";

const WRONG_COST = 'Enter a whole number, or the units of this policy, such as {"tokens": 1200}.';

interface CardProps {
  explanation: Explanation;
}

export function UsageCard({ explanation }: CardProps) {
  const { limits, plan, billingDay, allowed, limitName, estimated, isPlanAssumed } = explanation;

  const rows = limits.map(({ name, summary, limit, used, granted, remaining, resetAfterMs }) => {
    const isExceeded = !allowed && name === limitName;
    const usage = `${formatExact(used)} of ${formatExact(limit)} used`;
    const usedShare = limit === 0 ? 0 : 1 - remaining / limit;

    return (
      <li key={name}>
        <div class="line">
          <strong>{name}</strong>
          {isExceeded && <span class="badge bad">exceeded</span>}
          <span class="number">{estimated ? `about ${usage}` : usage}</span>
        </div>
        <Bar share={usedShare} tone={isExceeded ? "bad" : "accent"} />
        <p class="muted">
          {summary}
          {granted !== undefined && `, and ${formatExact(granted)} granted`}
          {resetAfterMs > 0 && ` · full again in ${formatDuration(resetAfterMs)}`}
        </p>
      </li>
    );
  });

  const terms = [
    isPlanAssumed ? "assuming no plan" : plan && `plan ${plan}`,
    billingDay && `billing day ${billingDay}`,
  ];

  return (
    <Card title="Limits" aside={terms.filter(Boolean).join(" · ")}>
      {rows.length > 0 ? (
        <ul class="rows">{rows}</ul>
      ) : (
        <p class="empty">No counts are available for this key.</p>
      )}
    </Card>
  );
}

const CLOSED_BY = {
  reset: "closed by a reset",
  move: "closed by a move of the billing day",
  change: "closed by a change of limits",
};

export function ClosedPeriodsCard({ explanation: { closedPeriods } }: CardProps) {
  if (closedPeriods === undefined) return undefined;

  const rows = closedPeriods.toReversed().map((period) => {
    const { name, plan, limit, granted, used, periodStart, periodEnd, closedBy } = period;
    const start = periodStart === undefined ? "An unknown date" : formatTime(periodStart, "UTC");
    const ofLimit = limit === undefined ? "" : ` of ${formatExact(limit)}`;
    const details = [
      name,
      limit === undefined ? "plan and limit unknown" : plan && `plan ${plan}`,
      granted && `${formatExact(granted)} granted`,
      closedBy && CLOSED_BY[closedBy],
    ];

    return (
      <li key={`${name} ${periodStart} ${periodEnd}`}>
        <div class="line">
          <strong>{`${start} to ${formatTime(periodEnd, "UTC")}`}</strong>
          <span class="number">{`${formatExact(used)}${ofLimit} used`}</span>
        </div>
        <p class="muted">{details.filter(Boolean).join(" · ")}</p>
      </li>
    );
  });

  return (
    <Card title="Closed periods" aside="in UTC, as in the export">
      <ul class="rows">{rows}</ul>
    </Card>
  );
}

export function GrantsCard({ explanation: { grants, policy, revision } }: CardProps) {
  const mayChange = useMayChange(policy);
  if (grants === undefined) return undefined;

  return (
    <Card title="Grants">
      <ul class="rows">
        {grants.map((grant) => (
          <li key={grant.id} class="entry">
            <div>
              <p class="lead">{withLocalTimes(grant.summary)}</p>
              <Byline origin={grant} />
            </div>
            {mayChange && <FormButton form={undoForm(grant, revision)}>Undo</FormButton>}
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function DenialCard({ denial }: { denial: Denial }) {
  const { at, source, limitName, remaining, limit, retryAfterMs, node, revision } = denial;
  // Only a denial that no limit caused has such a reason, for example during an outage.
  const reason = DENIAL_WORDS.get(`(${source})`) ?? DENIAL_WORDS.get(limitName);

  const facts = {
    Time: formatTime(at),
    Reason: reason,
    Limit: reason
      ? undefined
      : `${limitName}: ${formatExact(remaining)} of ${formatExact(limit)} left`,
    "Retry after": retryAfterMs === null ? "never" : formatDuration(retryAfterMs),
    Node: node,
    Revision: revision,
  };

  return (
    <Card title="The denial with this id">
      <Facts of={facts} />
    </Card>
  );
}

/** Where the explanation comes from, and a form that requests it for another cost. */
export function SourceCard({
  explanation,
  rejectedCost,
}: CardProps & { rejectedCost: string | undefined }) {
  const { policy, key, cost, node, revision, code, fileHash, freshness } = explanation;

  function applyCost(fields: FormData) {
    location.hash = linkTo("key", { policy, key, cost: String(fields.get("cost")) });
  }

  return (
    <Card title="About this answer">
      <p>{withLocalTimes(freshness)}</p>
      <Facts of={{ Node: node, Revision: revision, "Policy hash": code ? undefined : fileHash }} />
      <form class="line bottom" onSubmit={withFields(applyCost)}>
        <TextField
          label="Cost of the request"
          name="cost"
          required
          defaultValue={rejectedCost ?? JSON.stringify(cost)}
          title='A number, or JSON: {"tokens": 1200}'
          message={rejectedCost === undefined ? undefined : WRONG_COST}
        />
        <button type="submit">Apply</button>
      </form>
    </Card>
  );
}
