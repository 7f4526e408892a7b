// The forms that change a key: override, block, unblock and reset.

import { useState } from "preact/hooks";
import type { Limit } from "tidegate";
import type { Explanation, OverrideEntry, OverridePage } from "../src/node/resources.ts";
import { useResource } from "./api.ts";
import { Facts, Key, withValue } from "./components.tsx";
import { localTime, otherMatches, withLocalTimes } from "./format.ts";
import { changedOptions, describeDifference, LimitFields, readLimits } from "./limit-fields.tsx";
import { type Form, useService } from "./service.ts";

interface Target {
  policy: string;
  key: string;
  revision: number;
}

interface Draft {
  policy: string;
  revision: number;
  /** Without it, the form has a field for the key. */
  key?: string;
  limits: readonly Limit[];
  /** The first entries of `limits`, as the policy or the plan defines them. */
  base: readonly Limit[];
  /** The plan of a pattern, which an override for the key must take over. */
  plan?: string | undefined;
  /** The override to edit. */
  existing?: OverrideEntry | undefined;
  /** Index of the limit that denies. */
  exceeded?: number;
  isBlock?: boolean;
}

const EFFECTS = {
  limits: "Other limits",
  plan: "A plan",
  unlimited: "Unlimited",
  blocked: "Blocked",
};
const DURATIONS = ["15 minutes", "1 hour", "1 day", "7 days", "30 days", "never"];

export function overrideForm(draft: Draft): Form {
  const { policy, revision, key, existing, isBlock = false } = draft;
  return {
    title: isBlock ? "Block a key" : "Override the limits",
    action: isBlock ? "Block" : "Save override",
    isDangerous: isBlock,
    content: <OverrideFields draft={draft} />,
    method: "PUT",
    path: `policies/${policy}/overrides`,
    revision,
    difference: (fields) =>
      fields.has("limit")
        ? describeDifference(draft.limits, readLimits(fields, draft.limits))
        : undefined,
    read(fields) {
      const effect = isBlock ? "blocked" : String(fields.get("effect"));
      const end = String(fields.get("end")).trim();

      return {
        key: key ?? String(fields.get("key")).trim(),
        ...(effect === "limits" && { limits: changedLimits(draft, fields) }),
        ...(fields.get("plan") && { plan: fields.get("plan") }),
        ...(fields.get("only") && { only: true }),
        ...((effect === "unlimited" || effect === "blocked") && { [effect]: true }),
        ...(end !== "never" &&
          (existing && end === endOf(existing) ? { until: existing.until } : { for: end })),
      };
    },
  };
}

/** Leaves out the limits that stay, so that they follow a new plan. */
function changedLimits({ limits, base }: Draft, fields: FormData) {
  const all = readLimits(fields, limits);
  if (fields.get("only")) return [...all.values()];
  return [...all].flatMap(([row, limit]) =>
    changedOptions(base[row], limit).length > 0 ? limit : [],
  );
}

function OverrideFields({ draft }: { draft: Draft }) {
  const { existing, isBlock } = draft;
  const [key, setKey] = useState(draft.key ?? "");
  const [effect, setEffect] = useState(isBlock ? "blocked" : effectOf(existing));
  const { definition } = useService().policies.find(({ name }) => name === draft.policy) ?? {};
  const plans = Object.keys(definition?.plans ?? {});
  const [end, setEnd] = useState(existing ? endOf(existing) : "1 hour");
  const others = otherMatches(key.trim());
  const offered = Object.entries(EFFECTS).filter(([value]) => value !== "plan" || plans.length > 0);

  const effects = offered.map(([value, label]) => (
    <label class="choice">
      <input
        type="radio"
        name="effect"
        value={value}
        checked={effect === value}
        onChange={withValue(setEffect)}
      />
      {label}
    </label>
  ));

  return (
    <>
      {describe(draft)}
      {draft.key === undefined && (
        <label>
          Key, pattern or IP range
          <input
            name="key"
            required
            placeholder="e.g. user:42, trial-* or 10.0.0.0/8"
            onInput={withValue(setKey)}
          />
        </label>
      )}
      {others && (
        <label class="notice warn choice">
          <input type="checkbox" required />
          This is more than one key. Apply the override to {others}.
        </label>
      )}
      {!existing && <Replaced policy={draft.policy} value={key} />}
      {!isBlock && (
        <div class="choices" role="radiogroup" aria-label="Effect">
          {effects}
        </div>
      )}
      <label>
        Ends after
        <input name="end" required list="ends" value={end} onInput={withValue(setEnd)} />
        <small>Any duration, such as 2h or 1d12h, or never</small>
      </label>
      <datalist id="ends">
        {DURATIONS.map((value) => (
          <option value={value} />
        ))}
      </datalist>
      {(effect === "limits" || effect === "plan") && (
        <OtherLimits key={effect} plans={plans} draft={draft} hasLimits={effect === "limits"} />
      )}
    </>
  );
}

const endOf = ({ until }: OverrideEntry) => (until ? localTime(until) : "never");

function effectOf(override: OverrideEntry | undefined) {
  if (override?.blocked) return "blocked";
  if (override?.unlimited) return "unlimited";
  return override?.plan && !override.limits ? "plan" : "limits";
}

interface OtherLimitsProps {
  plans: string[];
  draft: Draft;
  hasLimits: boolean;
}

/** The limits and the plan of an override, and whether the limits that it does not replace stay in force. */
function OtherLimits({ plans, draft, hasLimits }: OtherLimitsProps) {
  const { existing, limits, base, exceeded } = draft;
  const chosen = !hasLimits || existing?.pinsPlan ? existing?.plan : draft.plan;
  const [isOnly, setOnly] = useState(hasLimits && existing?.only === true);

  const plan = (
    <label>
      Plan
      <select name="plan">
        {hasLimits && <option value="">the key's current plan</option>}
        {plans.map((name) => (
          <option selected={name === chosen}>{name}</option>
        ))}
      </select>
    </label>
  );

  if (!hasLimits) return plan;

  return (
    <>
      <LimitFields
        initial={limits}
        exceeded={exceeded}
        kept={isOnly ? 0 : base.length}
        isOverride
      />
      <details open={existing?.only || !!chosen}>
        <summary>The limits that you leave unchanged</summary>
        <label class="choice">
          <input type="checkbox" name="only" checked={isOnly} onChange={() => setOnly(!isOnly)} />
          Only these limits. If unchecked, limits that you do not edit follow the policy or the
          plan.
        </label>
        {!isOnly && plans.length > 0 && plan}
      </details>
    </>
  );
}

/** A key has one override, so a block for an hour ends a raise. */
function Replaced({ policy, value }: { policy: string; value: string }) {
  const path = `policies/${policy}/overrides?${new URLSearchParams({ key: value })}`;
  const { data } = useResource<OverridePage>(path, useService().version, 10_000);
  const replaced = data?.overrides.find(({ key, origin }) => origin && key === value);
  // A plan stays.
  if (replaced === undefined || (replaced.plan && !replaced.limits)) return undefined;

  return (
    <p class="notice warn">
      This replaces the override “{withLocalTimes(replaced.summary)}”. Only an undo brings it back.
    </p>
  );
}

export function removeOverrideForm(target: Target, override: OverrideEntry): Form {
  const isPlan = override.plan !== undefined && override.limits === undefined;
  const others = otherMatches(target.key);

  return {
    title: isPlan ? "Remove the plan" : "Remove the override",
    action: "Remove",
    content: (
      <>
        {describe(target)}
        {others && <p class="notice warn">This affects {others}.</p>}
      </>
    ),
    method: "DELETE",
    path: `policies/${target.policy}/overrides`,
    revision: target.revision,
    read: () => ({ key: target.key, plan: isPlan }),
  };
}

function resetForm(target: Explanation): Form {
  const { definitions } = target;
  return {
    title: "Reset a key",
    action: "Reset",
    isDangerous: true,
    content: (
      <>
        {describe(target)}
        {definitions.length > 1 && (
          <label>
            Limit
            <select name="limit">
              <option value="">all limits</option>
              {definitions.map(({ name }) => (
                <option>{name}</option>
              ))}
            </select>
          </label>
        )}
        {definitions.some((definition) => "keepPrevious" in definition) && (
          <label class="choice">
            <input type="checkbox" name="previous" />
            Also clear the total of the previous period.
          </label>
        )}
        <p class="notice warn">The key gets its units back. A reset cannot be undone.</p>
      </>
    ),
    method: "POST",
    path: `policies/${target.policy}/reset`,
    revision: target.revision,
    read: (data) => ({
      key: target.key,
      limit: data.get("limit") || undefined,
      previous: data.has("previous"),
    }),
  };
}

function unblockForm(explanation: Explanation): Form {
  const { policy, override, revision } = explanation;
  const key = override?.blocked ? override.key : explanation.key;

  return {
    title: override?.blocked && otherMatches(key) ? "Unblock many keys" : "Unblock a key",
    action: "Unblock",
    content: override?.blocked ? (
      removeOverrideForm({ ...explanation, key }, override).content
    ) : (
      <>
        {describe(explanation)}
        <p>
          The counts stay. If a limit is used up, reset that limit first, or the key may be blocked
          again.
        </p>
      </>
    ),
    method: "POST",
    path: `policies/${policy}/unblock`,
    revision,
    read: () => ({ key }),
  };
}

/** The buttons that end a denial: Unblock and Reset. Neither is highlighted, because the key may be an attacker's. */
export function Release({ explanation }: { explanation: Explanation }) {
  const { open, status } = useService();
  const { policy, override, allowed, blocked } = explanation;
  const may = override?.blocked
    ? override.origin && status.mayChange.includes(policy)
    : status.mayReset.includes(policy);
  const forms = override?.blocked ? [] : [resetForm(explanation)];
  // If only an application has the counts, it may have a block too.
  if (blocked || allowed === undefined) forms.unshift(unblockForm(explanation));

  return (
    may &&
    forms.map((form) => (
      <button type="button" onClick={() => open(form)}>
        {form.action}
      </button>
    ))
  );
}

function describe({ policy, key }: { policy: string; key?: string }) {
  return <Facts of={{ Policy: policy, Key: key && <Key value={key} /> }} />;
}
