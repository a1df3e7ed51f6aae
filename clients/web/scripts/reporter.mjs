// A reporter for `node --test` that prints only failures, the output of tests and the summary, so that a log that is cut keeps the errors.
import { inspect } from 'node:util';

export default async function* report(events) {
  /** The current test, after its ancestors. */
  const names = [];
  for await (const { type, data } of events) {
    if (type === 'test:start') names.splice(data.nesting, names.length, data.name);
    else if (type === 'test:stdout' || type === 'test:stderr') yield data.message;
    else if (type === 'test:diagnostic') yield `# ${data.message}\n`;
    else if (type === 'test:fail' && data.details.error.failureType !== 'subtestsFailed') {
      const { error, duration_ms: duration } = data.details;
      const name = [...names.slice(0, data.nesting), data.name].join(' > ');
      yield `not ok ${data.testNumber} - ${name}\n  after ${Math.round(duration)} ms: ${inspect(error.cause ?? error).replaceAll('\n', '\n  ')}\n`;
    }
  }
}
