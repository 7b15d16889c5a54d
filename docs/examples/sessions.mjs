/** Sessions that end after 30 idle minutes, or with their logout, whatever changes them meanwhile. */
import { randomUUID } from 'node:crypto';
import { QuorateClient, UNCHANGED } from 'quorate';

const client = new QuorateClient(['127.0.0.1:8081', '127.0.0.1:8082', '127.0.0.1:8083'], { retryWrites: true });
// In a bucket that is not linearizable, a write survives a concurrent delete.
await client.bucket('web-sessions').configure({ conflict: 'linearizable' });

async function logIn(user) {
  const id = randomUUID();
  await client.create('web-sessions', id, { json: { theme: 'light' } }, { ttl: '30m', meta: { user } });
  return id;
}

const logOut = (id) => client.delete('web-sessions', id);

/** For each request. False if the session has ended. */
const prolong = async (id) => (await client.touch('web-sessions', id, { ttl: '30m' })) !== undefined;

/** After a concurrent logout, the function is called again without a session, and must not create one. */
const change = (id, edit) =>
  client.update('web-sessions', id, async ([session]) => (session ? { json: await edit(session.json()) } : UNCHANGED), {
    keep: true,
  });

const id = await logIn('ann');
console.log('active:', await prolong(id));

const { expires } = await client.get('web-sessions', id);
const changed = await change(id, (data) => ({ ...data, theme: 'dark' }));
console.log(changed.meta.user, changed.json().theme, 'same expiry:', changed.expires === expires);

await change(id, async (data) => {
  await logOut(id); // between the read and the write of this update
  return { ...data, theme: 'blue' };
});
console.log('active:', await prolong(id));
