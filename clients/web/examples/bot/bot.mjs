// A bot that prints a channel, and answers messages that mention it.
import { readFileSync } from 'node:fs';
import { Client } from '@throng/client';

const [clusterJson, token, group, channel] = process.argv.slice(2);
if (!clusterJson || !token || !group || !channel) {
  console.error('usage: node bot.mjs CLUSTER_JSON_PATH TOKEN GROUP CHANNEL');
  process.exit(2);
}

/** @type {{ web_sockets: string[] }} */
const cluster = JSON.parse(readFileSync(clusterJson, 'utf8'));
const client = new Client({ addresses: { webSockets: cluster.web_sockets }, token: () => token, device: 'bot' });
client.on('state', (state) => state.is === 'connecting' && console.error(`connecting: ${state.why}`));
// Closing the client ends its streams, and with them the process.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => client.close());

/** @param {string} user */
async function nameOf(user) {
  const profile = await client.profile(user).catch(() => undefined);
  return profile?.displayName || user;
}

/** @param {import('@throng/client').Entry} message */
async function answer({ sender, position }) {
  await client.addReaction(group, channel, position, '👍');
  client.typing(group, channel);
  await client.send(group, channel, `Hello, ${await nameOf(sender)}!`, { quote: position, mentions: [sender] });
}

async function printTyping() {
  for await (const { isTyping, sender } of client.signals()) {
    if (isTyping && sender !== client.user) console.log(`${await nameOf(sender)} is typing`);
  }
}

async function main() {
  await client.join(group);
  const events = await client.subscribe(group, channel);
  void printTyping();
  console.log(`listening as ${client.user}`);
  for await (const event of events) {
    if (event.type === 'ended') throw new Error(`the subscription ended: ${event.code}`);
    if (event.type !== 'entry' || event.entry.kind !== 'message' || event.entry.hole !== 'none') continue;
    const { entry } = event;
    // A system message has the app's name, which a user may have too.
    const isSystem = entry.senderNumber === 0n;
    console.log(`${isSystem ? 'System' : await nameOf(entry.sender)}: ${entry.text}`);
    if (!isSystem && entry.sender !== client.user && entry.mentions.users.includes(client.user)) {
      await answer(entry).catch((error) => console.error(`no answer sent: ${error.message}`));
    }
  }
}

try {
  await main();
} catch (error) {
  console.error(String(error));
  process.exitCode = 1;
} finally {
  client.close();
}
