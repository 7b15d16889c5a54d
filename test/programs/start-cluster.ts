/** A test that starts two nodes and pauses one. With `stops`, it then stops them; otherwise it waits to be killed. */
import { startCluster } from '../../src/testing/start-cluster.ts';

const cluster = await startCluster({ nodes: 2 });
await cluster.client.put('b', 'k', 'v');
await cluster.pause('n2');
process.stdout.write(`started ${JSON.stringify({ folder: cluster.folder, urls: cluster.urls })}\n`);
if (process.argv[2] === 'stops') await cluster.stop();
