// Loaded into a service before its code. On SIGUSR2, it logs the size of the heap after a garbage collection.

process.on("SIGUSR2", () => {
  for (let round = 0; round < 4; round += 1) globalThis.gc!();
  console.error(`heap used: ${process.memoryUsage().heapUsed} bytes`);
});
