// Plain JavaScript would silently drop a misspelt option.
import { ensure, isRecord } from '../arguments.ts';

/** Throws `invalid_field` unless an argument is an object that has only known keys. */
export function ensureKeys<T extends object>(field: string, value: T, known: readonly (keyof T)[]): void {
  ensure(isRecord(value), field, 'an object');
  for (const key of Object.keys(value)) ensure(known.includes(key as keyof T), field, `without ${key}: its keys are ${known.join(', ')}`);
}
