// Files for the browser tests, and control over their transfers.
import type { CDPSession, Protocol } from 'puppeteer-core';
import type { User } from './app.ts';

export const LOCATION = 'Secret Valley';
/** Orientation 6 (a quarter turn), and a GPS directory with the map datum. */
const EXIF = '45786966 0000 4d4d002a 00000008 0002 0112 0003 00000001 00060000 8825 0004 00000001 00000026 00000000 0001 0012 0002 0000000e 00000038 00000000';
/** The header of one second of 8-bit mono at 8 kHz. */
const WAV = '52494646 641f0000 57415645 666d7420 10000000 0100 0100 401f0000 401f0000 0100 0800 64617461 401f0000';

const hex = (digits: string): Buffer => Buffer.from(digits.replaceAll(' ', ''), 'hex');
export const VOICE = Buffer.concat([hex(WAV), Buffer.alloc(8_000, Buffer.of(96, 128, 160, 128))]);

/** A JPEG of 4000 x 3000 pixels that is displayed upright, with its location in Exif and in a trailer. */
export async function photo(user: User): Promise<Buffer> {
  const url = await user.page.evaluate(() => Object.assign(document.createElement('canvas'), { width: 4_000, height: 3_000 }).toDataURL('image/jpeg', 1));
  const exif = Buffer.concat([hex(EXIF), Buffer.from(`${LOCATION}\0`)]);
  const rest = Buffer.from(url.split(',')[1] as string, 'base64').subarray(2);
  return Buffer.concat([hex('ffd8 ffe1 00'), Buffer.of(exif.length + 2), exif, rest, Buffer.from(LOCATION)]);
}

/** Lets requests of some types pass once `passes` says so, or fails them, until the session is detached. */
export async function intercept(user: User, types: Protocol.Network.ResourceType[], passes: () => Promise<boolean> | boolean): Promise<CDPSession> {
  const session = await user.page.createCDPSession();
  session.on('Fetch.requestPaused', async ({ requestId, request }) => {
    const isPassed = request.method === 'OPTIONS' || new URL(request.url).origin === new URL(user.page.url()).origin || (await passes());
    const call = isPassed ? session.send('Fetch.continueRequest', { requestId }) : session.send('Fetch.failRequest', { requestId, errorReason: 'Failed' });
    call.catch(() => {});
  });
  await session.send('Fetch.enable', { patterns: types.map((resourceType) => ({ resourceType })) });
  return session;
}
