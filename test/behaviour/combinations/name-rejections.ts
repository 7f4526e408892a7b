// Reduces the rejected tries of try-features.ts to their simplest causes, and names these as the table in
// docs/reference/calls.md does. A try has a feature, a coordination and a frontend, and may have a second feature and a
// call.

import { COORDINATIONS, type Try } from "./try-features.ts";

/** What the library rejects, every frontend does. */
const ANY_FRONTEND = "library";
/** What is rejected under a policy without a feature is rejected under every policy. */
const ANY_FEATURE = "any policy";
/** In a try, no second feature or no particular call. */
const NONE = "";

/** Whether the rejection of a single feature or call already explains that of `attempt`. */
function implies(simple: Try, attempt: Try): boolean {
  if (simple === attempt || simple.other !== NONE) return false;

  const coversFrontend = simple.frontend === ANY_FRONTEND || simple.frontend === attempt.frontend;
  const coversFeature =
    simple.feature === ANY_FEATURE || [attempt.feature, attempt.other].includes(simple.feature);
  const coversCall = simple.call === NONE || simple.call === (attempt.call || "check");
  return (
    simple.coordination === attempt.coordination && coversFrontend && coversFeature && coversCall
  );
}

const featureOf = ({ feature, call }: Try) =>
  feature === ANY_FEATURE ? `the call \`${call}\`` : feature;

/** Returns the second feature or the frontend; NONE if the library rejects the feature alone. */
const circumstanceOf = ({ other, frontend }: Try) =>
  other || (frontend === ANY_FRONTEND ? NONE : frontend);

const nameOf = (attempt: Try) => `${featureOf(attempt)} + ${circumstanceOf(attempt)}`;

/** Names each rejection as "feature + circumstance". A rejection that a simpler one implies is left out. */
export function nameRejections(tries: readonly Try[]): string[] {
  const rejected = tries.filter(({ isRejected }) => isRejected);
  const simplest = rejected.filter(
    (attempt) => !rejected.some((simple) => implies(simple, attempt)),
  );
  return [...Map.groupBy(simplest, nameOf).values()].flatMap((group) => nameGroup(group, tries));
}

/** Names the rejections of one feature in one circumstance, with their coordinations if those matter. */
function nameGroup(group: readonly Try[], tries: readonly Try[]): string[] {
  const first = group[0]!;
  const rejecting = COORDINATIONS.filter((name) =>
    group.some(({ coordination }) => coordination === name),
  );

  // Neither a second feature nor a frontend: the coordination is the circumstance.
  if (circumstanceOf(first) === NONE)
    return rejecting.map((name) => `${featureOf(first)} + \`${name}\``);

  // A pair or a frontend that is rejected wherever it could be tried needs no coordination.
  const isAlwaysRejected = tries
    .filter(({ feature, other }) => feature === first.feature && other === first.other)
    .filter(({ frontend }) => frontend === first.frontend)
    .every(({ isRejected, coordination }) => isRejected || rejecting.includes(coordination));
  return isAlwaysRejected
    ? [nameOf(first)]
    : rejecting.map((name) => `${nameOf(first)} and \`${name}\``);
}
