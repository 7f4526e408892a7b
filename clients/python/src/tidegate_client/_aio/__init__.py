"""Makes the blocking calls of the client available to asyncio tasks."""
