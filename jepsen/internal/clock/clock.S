// This code replaces __vdso_clock_gettime(id, timespec) in one process. Ids 0 (wall clock) and 1 (monotonic) become
//   virtual = virtual_base + ((real - real_base) * rate >> 32)
// with the parameters of the block that the selector points to. Other clocks are unchanged.
// clock.bin is the result of
//   gcc -c -nostdlib clock.S -o /tmp/clock.o && objcopy -O binary -j .text /tmp/clock.o clock.bin
// No label may be global: a relocation would stay unresolved, and the process would crash.
	.text
start:
	mov $228, %eax               // the system call clock_gettime
	syscall
	test %eax, %eax
	jnz out
	cmp $1, %edi
	ja out
	mov (%rsi), %rax
	imul $1000000000, %rax, %rax
	add 8(%rsi), %rax            // real time in nanoseconds
	lea selector(%rip), %rcx
	mov (%rcx), %rdx
	lea 8(%rcx, %rdx), %rcx      // the current block
	mov %edi, %edx
	shl $4, %edx
	lea (%rcx, %rdx), %r11       // its bases for this clock
	sub (%r11), %rax
	mulq 32(%rcx)
	shrd $32, %rdx, %rax
	add 8(%r11), %rax
	xor %edx, %edx
	mov $1000000000, %ecx
	div %rcx
	mov %rax, (%rsi)
	mov %rdx, 8(%rsi)
	xor %eax, %eax
out:
	ret
	.balign 8
selector:
	.quad 0
	.fill 128, 1, 0              // two blocks: real and virtual base of each clock, rate, padding
