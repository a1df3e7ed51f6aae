// Reads URLs and local files through React Native's `XMLHttpRequest`.
import { ThrongError } from '../errors.ts';
import { failure } from '../files.ts';

const MEASURE_TIMEOUT_MS = 60_000;

/** Resolves with the response, and rejects if the request fails. */
export function get<T>(url: string, responseType: 'blob' | 'arraybuffer', configure: (request: XMLHttpRequest) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open('GET', url);
    request.responseType = responseType;
    // A local file has the status 0 on iOS.
    request.onload = () => (request.status < 300 ? resolve(request.response) : reject(failure(`the store answered HTTP ${request.status}`)));
    request.onerror = request.onabort = request.ontimeout = reject;
    configure(request);
    request.send();
  });
}

/** Reads a file, and returns its size. */
export async function measure(uri: string): Promise<number> {
  try {
    const blob = await get<Blob & { close?(): void }>(uri, 'blob', (request) => Object.assign(request, { timeout: MEASURE_TIMEOUT_MS }));
    const { size } = blob;
    blob.close?.();
    return size;
  } catch {
    throw new ThrongError('invalid_field', `the file cannot be read: ${uri}`);
  }
}
