// The form that creates or edits an override, which gives a key other limits, a plan, no limits at all, or a block.
//
// Other limits come in two kinds. By default, the override has only the limits that the user has edited, and the rest
// follow the key's other layers or the policy. With `only`, it has all limits of the form, and no others apply.
//
// The form shows only the fields of the chosen effect, and a field that is not shown is absent from the FormData:
//
//   effect               fields besides the key and the expiry
//   limits               the limits, `only`, and without `only` an optional plan
//   plan                 the plan
//   unlimited, blocked   none

import { useEffect, useState } from "preact/hooks";
import type { Limit } from "tidegate";
import { isPlanOnly, markExact, readLimitId, validateLimit } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import type { OverrideEntry, PolicyEntry } from "../../src/node/resources.ts";
import { callApi } from "../api.ts";
import { readText, withValue } from "../components/form-events.ts";
import { TextField } from "../components/text-field.tsx";
import { type ChangeForm, useService } from "../service.ts";
import { LimitFields } from "./limit-fields.tsx";
import {
  describeChangedOptions,
  describeLimitEdits,
  hasLimitFields,
  type LimitValues,
  readLimits,
} from "./limit-values.ts";
import {
  ExpiryField,
  hasExpiry,
  keepsExpiry,
  ReachField,
  readExpiry,
  readReach,
} from "./override-fields.tsx";
import {
  findReplaced,
  isOfKey,
  type LayerChange,
  type LayerSort,
  OverridePreview,
  sortOf,
} from "./override-preview.tsx";
import { asFormKey, type Target, TargetFacts } from "./target.tsx";

/** The data that the form starts with. */
export interface OverrideDraft {
  policy: string;
  revision: number;
  /** Without it, the form has a field for the key. */
  key?: string;
  /** The limits that apply now, which the form shows. */
  limits: readonly Limit[];
  /**
   * The limits without any override, as the policy or the plan defines them. `limits[i]` is the current form of
   * `baseLimits[i]`. Any further entries of `limits` were added by the override.
   */
  baseLimits: readonly Limit[];
  /** The plan that the key has now, from whichever source. */
  currentPlan?: string | undefined;
  /** All layers of the key and of its patterns, if the form starts from the limits in force. */
  layers?: readonly OverrideEntry[] | undefined;
  /** True if `existing` is a standing override, which the form covers with a temporary one by default. */
  coversExisting?: boolean;
  /** The layer to edit. */
  existing?: OverrideEntry | undefined;
  /** The index in `limits` of the limit that denies the key. */
  exceededIndex?: number | undefined;
  /** True if the key is blocked. The other members then describe the override below that block. */
  isBlocked?: boolean;
}

/** The part of a draft from which the fields of the limits start. */
type ShownLimits = Omit<OverrideDraft, "policy" | "revision">;

const EFFECTS = [
  { value: "limits", label: "Other limits" },
  { value: "plan", label: "A plan" },
  { value: "unlimited", label: "Unlimited" },
  { value: "blocked", label: "Blocked" },
] as const;

type Effect = (typeof EFFECTS)[number]["value"];

const SORTS: Record<Effect, LayerSort> = {
  limits: "limits",
  plan: "plan",
  unlimited: "limits",
  blocked: "block",
};

/** The names of the fields that this file renders and reads. LimitFields and ExpiryField have their own readers. */
const FIELD = { key: "key", effect: "effect", plan: "plan", only: "only" };

const TYPING_PAUSE_MS = 200;

/** The form edits the key's temporary limits, if it has any. Otherwise it creates new ones. */
export function draftOverride(explanation: Explanation): OverrideDraft {
  const { policy, key, revision, override, belowBlock, layers } = explanation;
  const existing = layers?.find(
    (layer) => isOfKey(layer, markExact(key)) && sortOf(layer) === "limits",
  );

  return {
    policy,
    key: asFormKey(key),
    revision,
    layers,
    limits: explanation.definitions,
    currentPlan: explanation.plan,
    // An override with `only` has replaced all limits of the policy.
    baseLimits: (belowBlock ?? override)?.only ? [] : explanation.baseLimits,
    exceededIndex: findExceededLimit(explanation),
    // A block of a bare "*" yields to the key's own override.
    isBlocked: explanation.blocked === true && override?.key !== "*",
    existing,
    coversExisting: existing !== undefined && existing.until === undefined,
  };
}

/** Edits one layer as it was written. If that has no limits, they start from those of its plan. */
export function editLayerForm(policy: PolicyEntry, target: Target, entry: OverrideEntry) {
  const { topLayer, summary, origin, pinsPlan, plan = "" } = entry;
  const layer = topLayer ? { ...topLayer, summary, origin, pinsPlan } : entry;

  const baseLimits = layer.limits ? [] : (policy.baseLimits[plan] ?? policy.baseLimits[""] ?? []);
  const draft = { ...target, limits: layer.limits ?? baseLimits, baseLimits };
  return overrideForm(sortOf(layer) === "day" ? draft : { ...draft, existing: layer });
}

/** Returns the index of the limit that has denied the key recently, or else of the one that denies it now. */
function findExceededLimit({
  limits,
  limitName,
  allowed,
  recent,
}: Explanation): number | undefined {
  const denyingNow = allowed ? undefined : limitName;
  const exceeded = recent?.limitName ?? denyingNow;
  const index = limits.findIndex(({ name }) => name === exceeded);
  return index >= 0 ? index : undefined;
}

export function overrideForm(draft: OverrideDraft): ChangeForm {
  // If the user enters the key, the limits in the form become those of that key.
  let shown: ShownLimits = draft;
  const onShow = (limits: ShownLimits) => {
    shown = limits;
  };

  return {
    title: "Override the limits",
    submitLabel: "Save override",
    content: <OverrideFields draft={draft} onShow={onShow} />,
    method: "PUT",
    path: `policies/${draft.policy}/overrides`,
    revision: draft.revision,
    readBody: (fields) => readOverride(fields, draft, shown),
    describeEdits: (fields) =>
      hasLimitFields(fields) ? describeLimitEdits(fields, shown.limits) : undefined,
    findNothingToSave: (fields) => findNothingToSave(fields, draft, shown),
    listSentLimits: (fields) => [...readLimitsToSave(fields, draft, shown).keys()],
  };
}

function findNothingToSave(fields: FormData, draft: OverrideDraft, shown: ShownLimits) {
  if (isUnchanged(fields, draft, shown)) return "change a value first";

  const { key, limits, plan } = readOverride(fields, draft, shown);
  if (limits?.length === 0) return "these are the key's usual limits. Remove its override instead";

  // The service would give the standing layer this end.
  const isTwin = (layer: OverrideEntry) =>
    layer.origin !== undefined &&
    isOfKey(layer, key) &&
    layer.until === undefined &&
    (fields.get(FIELD.effect) === "unlimited"
      ? layer.unlimited
      : !limits && plan && layer.plan === plan);
  return hasExpiry(fields) && shown.layers?.some(isTwin)
    ? "the key has this already. To give it an end, press its Edit"
    : undefined;
}

function readChange(fields: FormData, draft: OverrideDraft): LayerChange {
  const sort = SORTS[fields.get(FIELD.effect) as Effect];
  const { key = "", existing, coversExisting } = draft;
  const editsExisting =
    existing !== undefined &&
    !coversExisting &&
    sortOf(existing) === sort &&
    isOfKey(existing, readReach(fields, key));

  return {
    sorts: sort === "limits" && fields.get(FIELD.plan) ? [sort, "plan"] : [sort],
    isTemporary: hasExpiry(fields),
    change: editsExisting ? existing.origin?.id : undefined,
  };
}

function hasUnchangedLimits(fields: FormData, shown: ShownLimits): boolean {
  return (
    fields.get(FIELD.effect) === "limits" &&
    describeLimitEdits(fields, shown.limits).length === 0 &&
    fields.has(FIELD.only) === startsWithOnly(shown) &&
    (fields.get(FIELD.plan) || undefined) === findPreselectedPlan(shown)
  );
}

function isUnchanged(fields: FormData, draft: OverrideDraft, shown: ShownLimits): boolean {
  const { existing, coversExisting } = draft;
  const effect = fields.get(FIELD.effect);
  const plan = fields.get(FIELD.plan) || undefined;
  const keepsLimits = hasUnchangedLimits(fields, shown);

  if (existing === undefined) return keepsLimits;

  // With nothing but another end, the new override would replace the standing one instead of covering it.
  const changesEnd = !coversExisting && !keepsExpiry(fields, existing);
  if (effect !== effectOf(existing) || changesEnd) return false;
  if (effect === "limits") return keepsLimits;
  return effect !== "plan" || plan === existing.plan;
}

/** Members that do not apply are undefined, so the JSON omits them. */
function readOverride(fields: FormData, draft: OverrideDraft, shown: ShownLimits) {
  const effect = fields.get(FIELD.effect);
  const limits = [...readLimitsToSave(fields, draft, shown).values()];
  const plan = fields.get(FIELD.plan) || undefined;

  return {
    key: readReach(fields, draft.key ?? readText(fields, FIELD.key)),
    change: readChange(fields, draft).change,
    limits: effect === "limits" && (limits.length > 0 || !plan) ? limits : undefined,
    plan,
    only: effect === "limits" ? fields.has(FIELD.only) : undefined,
    unlimited: effect === "unlimited" ? true : undefined,
    blocked: effect === "blocked" ? true : undefined,
    ...readExpiry(fields, draft.existing),
  };
}

/** Returns limits by their id. Without `only`, it copies none from the policy, a plan or a layer that stays. */
function readLimitsToSave(fields: FormData, draft: OverrideDraft, shown: ShownLimits) {
  const { key = "", limits, baseLimits, layers = [] } = shown;
  const limitsByIndex = readLimits(fields, limits);
  if (fields.has(FIELD.only)) return limitsByIndex;

  const replaced = findReplaced(layers, readReach(fields, key), readChange(fields, draft));
  const kept = layers.filter((layer) => !replaced.includes(layer));

  const toSave = [...limitsByIndex].flatMap(([index, limit]) => {
    const differsFrom = (other?: Limit) => describeChangedOptions(other, limit).length > 0;
    const findIn = (list: OverrideEntry[]) =>
      list
        .flatMap((layer) => layer.limits?.flatMap(validateLimit) ?? [])
        .find((other) => readLimitId(other) === limits[index]?.name);

    if (!findIn(kept)) return differsFrom(baseLimits[index]) ? [[index, limit] as const] : [];
    const saved = differsFrom(limits[index]) ? limit : findIn(replaced);
    return saved ? [[index, saved] as const] : [];
  });
  return new Map<number, LimitValues>(toSave);
}

/** Version 0.2 has stored some plans in one layer with limits. An edit of such a layer must keep its plan. */
function findPreselectedPlan({ existing }: ShownLimits): string | undefined {
  return existing?.pinsPlan ? existing.plan : undefined;
}

function startsWithOnly({ existing }: ShownLimits): boolean {
  return existing?.origin !== undefined && existing.only === true;
}

/** Loads the present limits of the key, if the draft has no key or is a block. Undefined until then. */
function useLimitsOfKey(draft: OverrideDraft, key: string): ShownLimits | undefined {
  const { policy } = draft;
  const [limits, setLimits] = useState<ShownLimits>();

  useEffect(() => {
    const hasLimits = draft.key !== undefined && !draft.existing?.blocked;
    if (hasLimits || key === "") return undefined;

    let isCancelled = false;
    const timer = window.setTimeout(async () => {
      const { data } = await callApi<Explanation>(
        `explain?${new URLSearchParams({ policy, key })}`,
      );
      if (!isCancelled) setLimits(data === undefined ? draft : draftOverride(data));
    }, TYPING_PAUSE_MS);
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [key]);

  return limits;
}

interface OverrideFieldsProps {
  draft: OverrideDraft;
  onShow: (limits: ShownLimits) => void;
}

function OverrideFields({ draft, onShow }: OverrideFieldsProps) {
  const { policy, existing } = draft;
  const [key, setKey] = useState(draft.key ?? "");
  const [effect, setEffect] = useState(effectOf(existing));
  const loaded = useLimitsOfKey(draft, key);
  const shown = loaded ?? draft;
  // The limits of the key would replace any number that was entered before them.
  const awaitsKey = draft.key === undefined && loaded === undefined;
  onShow(shown);
  // Other limits get new fields. Otherwise the fields keep what the user has entered.
  const fieldsId = JSON.stringify([
    shown.limits,
    startsWithOnly(shown),
    findPreselectedPlan(shown),
  ]);

  const definition = useService().policies.find(({ name }) => name === policy)?.definition;
  const plans = Object.keys(definition?.plans ?? {});

  return (
    <>
      <TargetFacts target={draft} />
      {draft.key === undefined && (
        <TextField
          label="Key, pattern or IP range"
          name={FIELD.key}
          required
          placeholder="e.g. user:42, trial-* or 10.0.0.0/8"
          onInput={withValue((text) => setKey(text.trim()))}
        />
      )}
      <ReachField value={key} mayBeExact={existing?.key !== key} />
      {shown.isBlocked && effect !== "blocked" && (
        <p class="notice warn">This key stays blocked until its block ends, or you unblock it.</p>
      )}
      <EffectChoice effect={effect} onChange={setEffect} hasPlans={plans.length > 0} />
      <ExpiryField existing={draft.coversExisting ? undefined : existing} />
      {effect === "limits" && awaitsKey && <p class="muted">Enter a key to see its limits.</p>}
      {effect === "limits" && !awaitsKey && (
        <CustomLimits key={fieldsId} draft={shown} plans={plans} />
      )}
      {effect === "plan" && (
        <PlanField plans={plans} selected={existing?.plan ?? shown.currentPlan} />
      )}
      {key !== "" && (
        <OverridePreview
          policy={policy}
          value={key}
          readChange={(fields) => readChange(fields, draft)}
        />
      )}
    </>
  );
}

interface EffectChoiceProps {
  effect: Effect;
  onChange: (effect: Effect) => void;
  hasPlans: boolean;
}

function EffectChoice({ effect, onChange, hasPlans }: EffectChoiceProps) {
  const offeredEffects = EFFECTS.filter(({ value }) => value !== "plan" || hasPlans);

  return (
    <div class="choices" role="radiogroup" aria-label="Effect">
      {offeredEffects.map(({ value, label }) => (
        <label class="choice">
          <input
            type="radio"
            name={FIELD.effect}
            value={value}
            checked={effect === value}
            onChange={() => onChange(value)}
          />
          {label}
        </label>
      ))}
    </div>
  );
}

function effectOf(override: OverrideEntry | undefined): Effect {
  if (override === undefined) return "limits";
  if (override.blocked) return "blocked";
  if (override.unlimited) return "unlimited";
  return isPlanOnly(override) ? "plan" : "limits";
}

/** The limits of the override, and the choice of what happens to those that the user leaves unchanged. */
function CustomLimits({ draft, plans }: { draft: ShownLimits; plans: string[] }) {
  const { limits, baseLimits, exceededIndex } = draft;
  const [only, setOnly] = useState(startsWithOnly(draft));
  const plan = findPreselectedPlan(draft);
  // Without `only`, the form can remove no limit but those that the edited layer has added.
  const mayHaveOthers = draft.layers?.some((layer) => layer.limits && layer !== draft.existing);
  const fixedCount = mayHaveOthers || draft.coversExisting ? limits.length : baseLimits.length;

  return (
    <>
      <LimitFields
        initial={limits}
        exceededIndex={exceededIndex}
        fixedCount={only ? 0 : fixedCount}
        newLimitsNeedName
      />
      <details open={startsWithOnly(draft) || Boolean(plan)}>
        <summary>The limits that you leave unchanged</summary>
        <label class="choice">
          <input type="checkbox" name={FIELD.only} checked={only} onChange={() => setOnly(!only)} />
          Only these limits. If unchecked, limits that you do not edit stay as they are.
        </label>
        {!only && plans.length > 0 && <PlanField plans={plans} selected={plan} isOptional />}
      </details>
    </>
  );
}

interface PlanFieldProps {
  plans: string[];
  selected: string | undefined;
  isOptional?: boolean;
}

function PlanField({ plans, selected, isOptional = false }: PlanFieldProps) {
  // The key's plan may arrive later, and must not replace the user's choice.
  const [chosen, setChosen] = useState<string>();

  return (
    <label>
      Plan
      <select name={FIELD.plan} onChange={withValue(setChosen)}>
        {isOptional && <option value="">the key's current plan</option>}
        {plans.map((name) => (
          <option selected={name === (chosen ?? selected)}>{name}</option>
        ))}
      </select>
    </label>
  );
}
