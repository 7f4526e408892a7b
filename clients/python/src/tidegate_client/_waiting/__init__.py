"""The implementation of schedule(): jobs that wait in FIFO queues until a limit allows them."""
