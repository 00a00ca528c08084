// Uses node-redis against the Redis port at the given address.
const assert = require('node:assert/strict');
const { createClient } = require('redis');

async function main() {
  const client = createClient({ url: `redis://${process.argv[2]}` });
  await client.connect();
  await client.set('js:name', 'Ann', { EX: 3600, NX: true });
  await client.hSet('js:user', { name: 'Ann', age: '7' });
  assert.deepEqual({ ...(await client.hGetAll('js:user')) }, { name: 'Ann', age: '7' });
  assert.deepEqual(await client.multi().incrBy('js:a', 5).get('js:name').exec(), [5, 'Ann']);
  assert.deepEqual(await Promise.all([client.incr('js:a'), client.incr('js:a'), client.get('js:a')]), [6, 7, '7']);
  const keys = [];
  for await (const key of client.scanIterator({ MATCH: 'js:*' })) keys.push(key);
  assert.deepEqual(keys.sort(), ['js:a', 'js:name', 'js:user']);
  await client.quit();
}

main();
