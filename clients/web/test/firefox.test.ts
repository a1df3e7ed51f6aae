// Firefox sends and receives, over each transport. LINK is the link of `throng up`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { launch, Person } from './browser.ts';
import { addressesOf, Network } from './network.ts';

test('Firefox sends and receives', { timeout: 420_000 }, async () => {
  const link = process.env['LINK'] ?? '';
  const [chrome, firefox, network] = await Promise.all([launch(), launch('firefox'), Network.to(0, { swallows: true })]);
  try {
    const bob = await Person.at(chrome, link, 'bob');
    const { webSockets } = await addressesOf(link);
    // On a busy machine WebSocket may win the race, so the first page is not offered it. For the second one UDP is dropped.
    const offers = { WebTransport: { webSockets: [] }, WebSocket: { webSockets, edges: [`127.0.0.1:${network.port}`] } };
    for (const [by, offer] of Object.entries(offers)) {
      const ann = await Person.at(firefox, link, 'ann', { '/connect': async (truth) => JSON.stringify({ ...(await truth.json()), ...offer }) });
      await ann.writes(`from Firefox by ${by}`);
      await bob.sees(`from Firefox by ${by}`);
      await bob.writes(`to Firefox by ${by}`);
      await ann.sees(`to Firefox by ${by}`);
      assert.equal(await ann.page.evaluate(() => document.body.dataset['by']), by);
      await ann.page.close();
    }
  } finally {
    network.close();
    await Promise.all([chrome.close(), firefox.close()]);
  }
});
