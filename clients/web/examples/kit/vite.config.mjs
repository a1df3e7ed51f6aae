// The stand-in back end of the other example: it serves /chat/edges and /chat/token.
export { default } from '../react-chat/vite.config.mjs';
