/**
 * The command line, with nodes that print a line when a checkpoint begins to write the state file, and one when its
 * last transaction has committed. Metrics would come too late to aim a power cut, and die with the node. It cannot be a
 * preload, because main.js is a bundle with its own copy of the class.
 */
import { writeSync } from 'node:fs';
import { runCli } from '../../../src/cli/run-cli.ts';
import { runNode } from '../../../src/node/run-node.ts';
import { productVersion } from '../../../src/platform/system/product-version.ts';
import { Checkpointer } from '../../../src/storage/checkpoint.ts';

const { run } = Checkpointer.prototype;

Checkpointer.prototype.run = async function (through, flushed, mayRest) {
  let startMs = 0;
  const flushedAndTraced = async (): Promise<void> => {
    await flushed();
    startMs = performance.now();
    writeSync(process.stdout.fd, 'checkpoint begins\n');
  };
  const hasWritten = await run.call(this, through, flushedAndTraced, mayRest);
  if (hasWritten) writeSync(process.stdout.fd, `checkpoint ends after ${Math.round(performance.now() - startMs)} ms\n`);
  return hasWritten;
};

process.exit(await runCli(process.argv.slice(2), { runNode, version: productVersion() }));
