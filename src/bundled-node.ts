/**
 * Runs one node for `startCluster`: `node bundled-node.js FILE ID`. The build bundles it with the server's modules,
 * because resolving and reading them one by one takes a third of a node's start.
 */
import { runNodeProcess } from './cli/start/node-process.ts';
import { loadConfig, nodeOf } from './config/load-config.ts';
import { FatalError } from './errors.ts';
import { runNode } from './run-node.ts';

const [file, id = ''] = process.argv.slice(2);
try {
  const config = loadConfig(file);
  process.exit(await runNodeProcess(config, nodeOf(config, id).id, 'info', runNode));
} catch (error) {
  if (!(error instanceof FatalError)) throw error;
  process.stderr.write(`${error.message}\n`, () => process.exit(error.exitCode));
}
