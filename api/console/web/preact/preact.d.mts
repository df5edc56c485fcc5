// The other files here are unmodified copies from the npm package preact. This one gives the copy the package's types.
export * from "preact";
