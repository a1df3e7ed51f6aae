import type { KeyboardEvent } from 'react';

/** Whether a key belongs to an input method, in which Enter and Escape end a word. Safari reports that only by the key code. */
export const isComposing = (event: KeyboardEvent): boolean => event.nativeEvent.isComposing || event.keyCode === 229;
