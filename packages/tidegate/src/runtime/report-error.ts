// Reports errors that no caller can receive, such as one in the handler of a socket's message.

import { logError } from "./warnings.ts";

/** Passes an error to the application's `onError`, or logs it. Never rejects, because that would end the process. */
export async function reportError<Request>(
  { onError = logError }: { readonly onError?: (error: unknown, request: Request) => unknown },
  error: unknown,
  request: Request,
): Promise<void> {
  try {
    await onError(error, request);
  } catch (failure) {
    logError(failure);
  }
}
