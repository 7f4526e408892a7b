// The "choice" of a key: the string that a store keeps of its last check. It has four fields, with a line feed between
// them. Empty ones at the end are left out.

export interface Choice {
  /** The plan that the request has named, or its own limits as JSON. */
  readonly limits: string;
  /** The sums of the grants that it has carried; see policy/stored-choice.ts. */
  readonly grants: string;
  /** The billing day that it has named. */
  readonly billingDay: string;
  /** The plan and the sizes that a closed period will show; see calendar-window/periods/terms.ts. */
  readonly terms: string;
}

/** No field can contain it. */
export const CHOICE_SEPARATOR = "\n";

export function joinChoice(
  choice: { readonly [Field in keyof Choice]?: string | undefined },
): string {
  const { limits = "", grants = "", billingDay = "", terms = "" } = choice;
  return [limits, grants, billingDay, terms].join(CHOICE_SEPARATOR).trimEnd();
}

export function splitChoice(choice: string): Choice {
  const [limits = "", grants = "", billingDay = "", terms = ""] = choice.split(CHOICE_SEPARATOR);
  return { limits, grants, billingDay, terms };
}

/** Returns only the fields that come from the request. */
export function withoutTerms(choice: string): string {
  return choice === "" ? "" : joinChoice({ ...splitChoice(choice), terms: "" });
}
