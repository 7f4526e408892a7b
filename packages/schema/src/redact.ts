// Removes passwords from the URLs in a text. If in doubt, it removes too much.

const USER_INFO = /([a-z][a-z\d+.-]*:\/{0,2})[^\s"']*@/gi;
const PARAMETERS = /([a-z][a-z\d+.-]*:\/\/[^\s"'?#]*[?#])[^\s"']+/gi;

/** Replaces user, password and parameters of each URL in the text with `***`. */
export function redactText(text: string): string {
  return text.replace(USER_INFO, "$1***@").replace(PARAMETERS, "$1***");
}
