/** Resolves once all pending promises have settled, except those that wait for a timer or I/O. */
export function settled(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}
