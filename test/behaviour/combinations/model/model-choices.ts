// A request may choose a plan, or bring its own limits. A key remembers the choice of its last check in each unit,
// and `usage` and `explain` answer under that choice. The model cannot always tell which it is, so it keeps candidates.

import type { Request } from "../draw-history.ts";
import { choiceOf, costIn, type Model, NO_CHOICE, type Target } from "./model.ts";

/** Records the choice of a check. Unless its record is sure, the earlier choices stay possible. */
export function recordChoice(
  target: Target,
  { isSure, holdsPermits }: { isSure: boolean; holdsPermits: boolean },
): void {
  const { key, override, requests } = target;
  const choice = override?.plan || override?.only ? NO_CHOICE : choiceOf(requests[0]!);
  const chargedLimits = target.limits.filter(
    ({ isPermit, unit }) => (holdsPermits || !isPermit) && costIn(target, unit) > 0,
  );

  for (const { unit } of chargedLimits) {
    const stillPossible = isSure ? [] : (key.choices.get(unit) ?? [NO_CHOICE]);
    key.choices.set(unit, [...stillPossible, choice]);
  }
}

/** Returns a copy of the request for each choice under which `usage` and `explain` may answer it. */
export function withPossibleChoices(model: Model, request: Request): Request[] {
  if (choiceOf(request) !== NO_CHOICE) return [request];

  const { key, override, policy } = model.openTarget([request]);
  const candidates = Array.from(key.requested.values(), (choice) => ({ ...request, ...choice }))
    // A reload may remove a plan.
    .filter(({ plan }) => plan === undefined || policy.plans?.[plan]);
  // Under any of these, a bucket may be too small for its count. Opening it then ends the model's exactness.
  for (const candidate of candidates) model.openTarget([candidate]);
  if (!model.isExact || override !== undefined) return candidates;

  const unitsInUse = (choice: string) =>
    candidates
      .filter((candidate) => choiceOf(candidate) === choice)
      .flatMap((candidate) => model.openTarget([candidate]).limits)
      .filter((limit) => key.used(limit, model.nowMs()) > 0)
      .map(({ unit }) => unit);
  const keepsChoice = (unit: string) =>
    key.choices.get(unit)?.every((choice) => unitsInUse(choice).includes(unit));

  // A key loses its choice if its counts expire. The policy's own limits come first if they are in use.
  const mayHaveNoChoice =
    ![...key.choices.keys()].some(keepsChoice) || !unitsInUse(NO_CHOICE).every(keepsChoice);
  const possible = [...key.choices.values()].flat();
  if (mayHaveNoChoice) possible.push(NO_CHOICE);
  return candidates.filter((candidate) => possible.includes(choiceOf(candidate)));
}
