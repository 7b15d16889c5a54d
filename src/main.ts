#!/usr/bin/env node
import { setSignalDefaults } from './cli/process-signals.ts';
import { productVersion } from './platform/system/product-version.ts';

setSignalDefaults();
// Loaded after the signal handlers are set, because the other modules take time to load.
const { runCli } = await import('./cli/run-cli.ts');

process.exit(
  await runCli(process.argv.slice(2), {
    version: productVersion(),
    // Loaded only when a node runs, because LMDB, HTTP and the rest take time to load.
    runNode: async (...node) => (await import('./node/run-node.ts')).runNode(...node),
  }),
);
