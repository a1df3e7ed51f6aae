// Checks of arguments that plain JavaScript can get wrong, and that would otherwise be ignored or misread.
import { ThrongError } from './errors.ts';

/** Throws `invalid_field` unless an argument is valid. */
export function ensure(isValid: boolean, field: string, expected: string): void {
  if (!isValid) throw new ThrongError('invalid_field', `${field} must be ${expected}`);
}

/** Whether a value is an object, but not an array or another collection. */
export const isRecord = (value: unknown): boolean => Object(value) === value && !(Symbol.iterator in (value as object));

/** Copies an array. Spreading a string would yield its characters. */
export function arrayOf<T>(field: string, all: readonly T[] = []): T[] {
  ensure(Array.isArray(all), field, 'an array');
  return [...all];
}

/** Checks a page size, which the encoder would wrap around. 0 lets the edge choose. */
export function limitOf(max: number, limit = 0): number {
  ensure(Number.isInteger(limit) && limit >= 0 && limit <= max, 'limit', `an integer from 0 to ${max}`);
  return limit;
}
