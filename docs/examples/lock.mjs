/** Waits for a lock by retrying. */
import { setTimeout } from 'node:timers/promises';
import { QuorateClient } from 'quorate';

const client = new QuorateClient(['127.0.0.1:8081', '127.0.0.1:8082', '127.0.0.1:8083'], { retryWrites: true });
await client.bucket('locks').configure({ conflict: 'linearizable' });

async function withLock(name, job, work) {
  let mine = await client.create('locks', name, job, { ttl: '30s' });
  while (mine === undefined) {
    await setTimeout(50 + 100 * Math.random()); // at random, so that those who wait do not all ask at once
    mine = await client.create('locks', name, job, { ttl: '30s' });
  }
  try {
    return await work(mine.fence);
  } finally {
    await client.delete('locks', name, { ifMatch: mine.etag }); // fails if the work has taken longer than the ttl
  }
}

let atWork = 0;
const together = await Promise.all(
  ['job 1', 'job 2', 'job 3'].map((job) =>
    withLock('scanner', job, async () => {
      const now = ++atWork;
      await setTimeout(100);
      atWork--;
      return now;
    }),
  ),
);
console.log(together);
