// The other files here are unmodified copies from the npm package uplot. This one gives the copy the package's types.
export { default } from "uplot";
