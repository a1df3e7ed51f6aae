// The rules for the names in addresses and on the sign-in screen.
import { t } from './language.ts';
import { AppError } from './site.ts';

/** The protocol's limit. */
const NAME_BYTES_MAX = 64;
/** Control characters and invisible ones, except the joiners and selectors that emoji and some scripts need. */
const INVISIBLE = /(?!\u200c|\u200d|\ufe0f)[\p{Cc}\p{Default_Ignorable_Code_Point}]/u;

export const isName = (name: string): boolean => name !== '' && new TextEncoder().encode(name).length <= NAME_BYTES_MAX && !/[\p{Cc}\p{Cs}]/u.test(name);

/** Normalizes a typed user name, or throws the reason why it is not valid. */
export function checkUserName(input: string): string {
  const name = input.normalize().replace(/\s+/g, ' ').trim();
  if (!/[\p{L}\p{N}\p{S}]/u.test(name)) throw new AppError(t('Enter a name with at least one letter.'));
  if (INVISIBLE.test(name)) throw new AppError(t('This name contains invisible characters.'));
  if (!isName(name)) throw new AppError(t('This name is too long.'));
  if (/^(all|everyone)$|[@,]/i.test(name)) throw new AppError(t('A name cannot be “all” or “everyone”, or contain “@” or a comma.'));
  return name;
}
