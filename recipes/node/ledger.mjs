// Accounts whose every change is an entry of a journal.
//
//   node ledger.mjs deposit 7 100 -30    # adds each amount to account 7, and prints the number of its entry
//   node ledger.mjs balances             # prints all accounts
//   node ledger.mjs follow 7 [POSITION]  # prints each entry with its position, until Ctrl-C; "start" requires entry 1

import { Client, RingkvError } from "./ringkv.mjs";

const nodes = process.env.RINGKV_NODES || "127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083";
const kv = new Client(nodes.split(","), { token: process.env.RINGKV_TOKEN });

async function deposit(id, ...amounts) {
  for (const amount of amounts.map(Number)) {
    const { results } = await kv.txn({
      then: [
        { op: "add", key: `acct/{${id}}`, by: amount, min: 0 },
        { op: "append", key: `ledger/{${id}}`, json: { amount }, include: { balance: `acct/{${id}}` }, stamp: "at" },
      ],
    });
    console.log(results[1].value);
  }
}

async function balances() {
  for await (const { key, value } of kv.list({ prefix: "acct/" })) console.log(key, value);
}

async function follow(id, after) {
  for await (const { position, value } of kv.follow(`ledger/{${id}}`, after)) console.log(position, value);
}

const [command, ...args] = process.argv.slice(2);
try {
  if (command === "deposit" && args.length >= 2) await deposit(...args);
  else if (command === "balances") await balances();
  else if (command === "follow" && args.length >= 1) await follow(...args);
  else throw new RingkvError("usage", "ledger.mjs deposit ID AMOUNT... | balances | follow ID [POSITION]");
} catch (error) {
  if (!(error instanceof RingkvError)) throw error;
  console.error(`${error.code}: ${error.message}`);
  process.exitCode = 1;
}
