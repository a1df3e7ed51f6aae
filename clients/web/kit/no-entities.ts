// Replaces markdown-it's table of HTML entities, a tenth of the bundle. In a chat, `&amp;` is text.
export const decodeHTMLStrict = (entity: string): string => entity;
