"""Keeps track of the units and permits that allowed requests hold until they are settled."""
