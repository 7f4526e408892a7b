// The names of the two checkouts in the tables of "against".

import { describeCheckout, HERE } from "./checkout.ts";

/** The title of a bound on their ratio. */
export const TITLE = "this checkout ÷ the other one";

export interface Names {
  readonly here: string;
  readonly there: string;
  readonly again: string;
}

export function namesOf(path: string): Names {
  const there = describeCheckout(path);
  return {
    here: `this checkout (${describeCheckout(HERE)})`,
    there: `the other one (${there})`,
    again: `the other one again (${there})`,
  };
}
