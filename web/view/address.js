// Where the view is. A proxy may serve it below a path of its own, such as /polity/.

/** That path without its last slash; empty without a proxy. */
export const PREFIX = new URL("../..", import.meta.url).pathname.slice(0, -1);

/** The path of the present screen, as links name it. */
export const here = () => location.pathname.slice(PREFIX.length);
