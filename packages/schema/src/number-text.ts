// Reads whole numbers as people write them, and finds the spellings that have lost or changed their meaning.

/** Groups of three digits, after a separator that is no decimal mark anywhere. */
export const GROUPED_DIGITS = /^[1-9]\d{0,2}([_'’\s]\d{3})+$/;
/** Groups after a point or a comma. Countries differ on which of them is the decimal mark. */
const PUNCTUATED = /^[1-9]\d{0,2}(?:[.,]\d{3})+$/;
/**
 * A spreadsheet shows a number with more than 11 digits like this, and saves it as shown. Without a decimal mark or a
 * plus, as in "1e15", it may be a hexadecimal id.
 */
const ROUNDED = /^\d(?:[.,]\d+E\+?|E\+)\d{2,3}$/i;

/**
 * Returns the number for "15", and also for "15.0" or "15,00": pandas and spreadsheets write whole numbers like that.
 * Returns undefined for any other text, including "15.000", whose point may group thousands.
 */
export function readWholeNumber(text: string): number | undefined {
  const digits = /^(\d{1,15})(?:[.,]0+)?$/.exec(text)?.[1];
  return digits === undefined || PUNCTUATED.test(text) ? undefined : Number(digits);
}

/** Returns the number for "10_000", "10 000" or "10'000"; undefined for any other text. */
export function readGroupedNumber(text: string): number | undefined {
  return GROUPED_DIGITS.test(text) ? Number(text.replace(/\D/g, "")) : undefined;
}

/** Returns how to write a number such as "10.000" or "10,000" without doubt; undefined for any other text. */
export function adviseOnThousands(text: string): string | undefined {
  if (!PUNCTUATED.test(text)) return undefined;

  const digits = text.replace(/\D/g, "");
  const mark = text.includes(".") ? "point" : "comma";
  return `if the ${mark} groups thousands, write ${digits}`;
}

/** Whether a key looks like "1.23457E+15", which has lost most digits of a customer's number. */
export function isRoundedNumber(key: string): boolean {
  return ROUNDED.test(key);
}

/** The end of a sentence about a key that passes isRoundedNumber(). */
export const IS_ROUNDED =
  "is a number that a spreadsheet has rounded: export it again, and open its column as text";
