"""The code that the middlewares of all frameworks share."""
