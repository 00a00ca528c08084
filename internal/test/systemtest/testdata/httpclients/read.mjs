// Reads lines "CLIENT URL", gets the URL on the connection that it keeps for that line, and prints the status or the error.
import http from 'node:http';
import { createInterface } from 'node:readline';

const agent = new http.Agent({ keepAlive: true }); // the default from Node 19 on

const clients = {
  fetch: url => fetch(url).then(response => response.text().then(() => response.status)),
  http: url => new Promise((resolve, reject) => {
    http.get(url, { agent }, response => response.resume().on('end', () => resolve(response.statusCode))).on('error', reject);
  }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [client, url] = line.split(' ');
  console.log(String(await clients[client](url).catch(err => err.message)));
}
