/** A job queue: a worker claims a job only if no other worker has claimed it since the read. */
import { QuorateClient } from 'quorate';

const client = new QuorateClient(['127.0.0.1:8081', '127.0.0.1:8082', '127.0.0.1:8083'], { retryWrites: true });
await client.bucket('jobs').configure({ conflict: 'linearizable' });
for (let i = 0; i < 20; i++) await client.create('jobs', `job-${i}`, { json: { state: 'new' } });

async function work(worker) {
  let done = 0;
  for await (const key of client.keys('jobs', { r: 'quorum' })) {
    const job = await client.get('jobs', key);
    if (job.json().state !== 'new') continue;
    const taken = await client
      .put('jobs', key, { json: { state: 'taken', worker } }, { ifMatch: job.etag })
      .catch((error) => error.code === 'precondition-failed' ? undefined : Promise.reject(error));
    if (taken !== undefined) done++;
  }
  return done;
}

const counts = await Promise.all(['a', 'b', 'c'].map(work));
console.log(counts.reduce((sum, count) => sum + count));
